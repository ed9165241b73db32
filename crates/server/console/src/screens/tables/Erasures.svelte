<!-- The erasures, and the progress or the receipt of one. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import Facts from "../../components/Facts.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { lake } from "../../lib/api";
  import { count } from "../../lib/format";
  import { verifyErasure } from "../../lib/history_actions";
  import { Resource } from "../../lib/resource.svelte";
  import SystemList from "./SystemList.svelte";

  const REFRESH_MS = 1_000;

  let id = $state<bigint>();
  const receipt = new Resource(
    async (signal) => (id === undefined ? undefined : lake.getErasure({ id }, { signal })),
    REFRESH_MS,
  );
  const listed = (items: (bigint | string)[]): string => items.join(", ") || "none";
</script>

<SystemList
  title="Erasures"
  sql="SELECT id, dataset, keys, state, actor FROM system.erasures ORDER BY id DESC LIMIT 20"
  columns={["ID", "Table", "#Keys", "State", "Requested by"]}
  empty="No erasures. The page of a table with a key begins one."
>
  {#snippet buttons(row)}
    <button onclick={() => (id = BigInt(row))}>Receipt</button>
    <Ask text="Verify" action={verifyErasure(BigInt(row))} />
  {/snippet}
</SystemList>

{#if id !== undefined}
  <Panel title="Receipt of erasure {id}">
    <Loaded resource={receipt}>
      {#snippet children(it)}
        {#if it}
          <Facts
            facts={[
              ["State", it.state],
              ["Waiting for nodes", listed(it.waitingFor)],
              ["Replaced files", count(it.files.length)],
              ["Rebuilt views", listed(it.views)],
              ["Confirmed by nodes", listed(it.members)],
              ["Checked by nodes", listed(it.checkedBy)],
            ]}
          />
          {#if it.progress}<p class="placeholder">{it.progress}</p>{/if}
          <p class="placeholder">Backups that may still have the rows: {listed(it.backups)}</p>
          {#each it.problems as problem (problem)}<p class="banner bad" role="alert">{problem}</p>{/each}
        {/if}
      {/snippet}
    </Loaded>
  </Panel>
{/if}
