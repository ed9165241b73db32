<!-- The branches, clones and dropped tables. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { Role } from "../../generated/alluvium/v1/lake_pb";
  import { actions } from "../../lib/actions.svelte";
  import { lake } from "../../lib/api";
  import { count } from "../../lib/format";
  import { createBranch, deleteBranch, materialize, mergeBranch, purge, undrop } from "../../lib/history_actions";
  import { live } from "../../lib/live.svelte";
  import { Resource } from "../../lib/resource.svelte";
  import SystemList from "./SystemList.svelte";

  const isWriter = $derived(live.can(Role.WRITER));
  // A diff reads the changed tables, so it runs only when asked for.
  let compared = $state.raw<{ name: string; done: number }>();
  const branch = $derived(compared?.done === actions.done ? compared : undefined);
  const diff = new Resource(async (signal) => branch && lake.diffBranch({ name: branch.name }, { signal }));
</script>

<SystemList
  title="Branches"
  sql="SELECT name, index, tables, actor FROM system.branches"
  columns={["Name", "#Created at index", "#Tables", "Created by"]}
  empty="No branches besides main."
>
  {#snippet controls()}{#if isWriter}<Ask text="Create branch" action={createBranch()} />{/if}{/snippet}
  {#snippet buttons(name)}
    <button onclick={() => (compared = { name, done: actions.done })}>Diff</button>
    {#if isWriter}
      <Ask text="Merge" action={mergeBranch(name)} />
      <Ask text="Delete" action={deleteBranch(name)} />
    {/if}
  {/snippet}
</SystemList>

{#if branch}
  <Panel title="Diff of {branch.name}">
    <Loaded resource={diff}>
      {#snippet children(value)}
        <Grid
          label="Changed tables"
          columns={["Table", "Change", "#Inserted", "#Updated", "#Deleted", "#Conflicts"]}
          items={value?.tables ?? []}
          empty="The branch has changed nothing."
        >
          {#snippet row({ table, change, inserted, updated, deleted, conflicts })}
            <th scope="row">{table}</th>
            <td>{change}</td>
            {#each [inserted, updated, deleted, conflicts] as keys, at (at)}<td class="number">{count(keys)}</td>{/each}
          {/snippet}
        </Grid>
        <Grid label="Conflicts" columns={["Table", "Key", "Conflict"]} items={value?.conflicts ?? []} empty="No conflicts.">
          {#snippet row({ table, key, reason })}
            <th scope="row">{table}</th>
            <td>{key.join(", ")}</td>
            <td>{reason}</td>
          {/snippet}
        </Grid>
      {/snippet}
    </Loaded>
  </Panel>
{/if}

<SystemList
  title="Clones"
  sql="SELECT name, source, state, shared_files FROM system.clones"
  columns={["Name", "Source", "State", "#Shared files"]}
  empty="No clones. The page of a table creates one."
>
  {#snippet buttons(name)}{#if isWriter}<Ask text="Materialize" action={materialize(name)} />{/if}{/snippet}
</SystemList>

<SystemList
  title="Dropped tables"
  sql="SELECT name, purge_at, actor, bytes FROM system.dropped_tables ORDER BY index DESC"
  columns={["Name", "Kept until", "Dropped by", "#Bytes"]}
  empty="No dropped table is in its grace period."
>
  {#snippet buttons(name)}
    {#if isWriter}
      <Ask text="Undrop" action={undrop(name)} />
      <Ask text="Purge" action={purge(name)} />
    {/if}
  {/snippet}
</SystemList>
