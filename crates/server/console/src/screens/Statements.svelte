<!-- The statement statistics of this node, the slowest first. -->
<script lang="ts">
  import Grid from "../components/Grid.svelte";
  import Loaded from "../components/Loaded.svelte";
  import LongText from "../components/LongText.svelte";
  import Pager from "../components/Pager.svelte";
  import Panel from "../components/Panel.svelte";
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { runSql, textRows } from "../lib/api";
  import { count, duration } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { Resource } from "../lib/resource.svelte";
  import { route } from "../lib/route.svelte";

  const PAGE = 25;
  const REFRESH_MS = 5_000;
  const MEASURES = [
    { column: "calls", label: "Calls", format: count },
    { column: "errors", label: "Errors", format: count },
    { column: "rows", label: "Rows", format: count },
    { column: "total_ms", label: "Total", format: duration },
    { column: "mean_ms", label: "Mean", format: duration },
    { column: "p50_ms", label: "p50", format: duration },
    { column: "p95_ms", label: "p95", format: duration },
    { column: "p99_ms", label: "p99", format: duration },
    { column: "max_ms", label: "Max", format: duration },
  ];
  const COLUMNS = ["Statement", ...MEASURES.map((it) => `#${it.label}`)];
  const SELECT = `SELECT sql, ${MEASURES.map((it) => `"${it.column}"`).join(", ")} FROM system.statements`;
  /** The console and other tools send these all the time. */
  const CATALOG_QUERY = /^show\b|^select\b.*\bfrom (system|pg_catalog|information_schema) ?\./;

  let withCatalog = $state(false);
  const order = $derived(MEASURES.find((it) => it.column === route.text("order"))?.column ?? "mean_ms");
  const offset = $derived(Number(route.number("offset") ?? 0));
  const listed = new Resource(async (signal) => {
    if (!live.can(Role.READER)) return [];
    return textRows(await runSql(`${SELECT} ORDER BY "${order}" DESC, sql`, { local: true }, signal));
  }, REFRESH_MS);
  const rows = $derived(listed.value?.filter(([sql = ""]) => withCatalog || !CATALOG_QUERY.test(sql)) ?? []);
</script>

{#if live.can(Role.READER)}
  <Panel title="Statements on this node">
    {#snippet controls()}
      <label class="inline">
        <input type="checkbox" bind:checked={withCatalog} onchange={() => route.replace({ offset: undefined })} />
        Catalog queries
      </label>
      <label class="inline">
        Sort by
        <select value={order} onchange={(event) => route.replace({ order: event.currentTarget.value, offset: undefined })}>
          {#each MEASURES as { column, label } (column)}<option value={column}>{label}</option>{/each}
        </select>
      </label>
    {/snippet}
    <Loaded resource={listed}>
      {const items = $derived(rows.slice(offset, offset + PAGE))}
      <Grid label="Statements" columns={COLUMNS} {items} key={([sql]) => sql} empty="No statements yet.">
        {#snippet row([sql = "", ...values])}
          <td class="detail"><code><LongText text={sql} /></code></td>
          {#each MEASURES as { column, format }, at (column)}<td class="number">{format(Number(values[at]))}</td>{/each}
        {/snippet}
      </Grid>
      <Pager {offset} size={PAGE} total={rows.length} go={(to) => route.replace({ offset: to })} />
    </Loaded>
  </Panel>
{:else}
  <p class="placeholder">Statement statistics are shown only with the global reader role.</p>
{/if}
