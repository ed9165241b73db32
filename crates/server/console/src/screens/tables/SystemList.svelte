<!-- A panel with the rows of a system table. The first column is the name that its actions take. -->
<script lang="ts">
  import type { Snippet } from "svelte";

  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { actions } from "../../lib/actions.svelte";
  import { runSql } from "../../lib/api";
  import { Resource } from "../../lib/resource.svelte";

  interface Props {
    title: string;
    sql: string;
    columns: string[];
    empty: string;
    controls?: Snippet;
    buttons?: Snippet<[string]>;
  }

  const REFRESH_MS = 5_000;

  const { title, sql, columns, empty, controls, buttons }: Props = $props();
  const rows = new Resource(async (signal) => {
    void actions.done;
    const result = await runSql(sql, { local: true }, signal);
    return result.rows.map((row) => row.values.map((value) => value.text ?? ""));
  }, REFRESH_MS);
</script>

<Panel {title} {controls}>
  <Loaded resource={rows}>
    {#snippet children(items)}
      <Grid label={title} columns={buttons ? [...columns, "Actions"] : columns} {items} {empty}>
        {#snippet row([name = "", ...values])}
          <th scope="row">{name}</th>
          {#each values as value, at (at)}<td class={{ number: columns[at + 1]?.startsWith("#") }}>{value}</td>{/each}
          {#if buttons}<td><div class="controls">{@render buttons(name)}</div></td>{/if}
        {/snippet}
      </Grid>
    {/snippet}
  </Loaded>
</Panel>
