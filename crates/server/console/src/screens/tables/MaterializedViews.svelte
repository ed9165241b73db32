<!-- Materialized views, with their sources, lag and last refresh. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { Role } from "../../generated/alluvium/v1/lake_pb";
  import { actions } from "../../lib/actions.svelte";
  import { literal, runSql, textRows } from "../../lib/api";
  import { count, duration, NONE } from "../../lib/format";
  import { refreshView } from "../../lib/history_actions";
  import { live } from "../../lib/live.svelte";
  import { Resource } from "../../lib/resource.svelte";
  import { href } from "../../lib/route.svelte";

  const REFRESH_MS = 2_000;
  const COLUMNS = ["View", "State", "Sources", "#Interval", "#Lag in entries", "#Lag", "Last refresh", "Actions"];
  const SELECT = `SELECT name, sources, refresh_seconds, is_populated, lag_entries, lag_seconds, last_method, reason,
    is_failing, last_error FROM system.materialized_views`;

  /** With a name, it lists only that view. */
  const { only }: { only?: string } = $props();
  const title = $derived(only === undefined ? "Materialized views" : "Refresh");
  const time = (seconds: string | undefined): string => (seconds === undefined ? NONE : duration(Number(seconds) * 1_000));

  const views = new Resource(async (signal) => {
    void actions.done;
    const where = only === undefined ? "" : `WHERE name = ${literal(only)}`;
    const rows = textRows(await runSql(`${SELECT} ${where} ORDER BY name`, { local: true }, signal));
    return rows.map(([name = "", sources = NONE, interval, populated, entries, lag, method = NONE, reason, failing, error]) => ({
      name,
      sources,
      method,
      reason,
      error,
      interval: time(interval),
      lag: time(lag),
      entries: entries === undefined ? undefined : BigInt(entries),
      hasData: populated === "true",
      isFailing: failing === "true",
    }));
  }, REFRESH_MS);
</script>

<Panel {title}>
  <Loaded resource={views}>
    {#snippet children(items)}
      <Grid label={title} columns={COLUMNS} {items} key={(it) => it.name} empty="No materialized views. CREATE MATERIALIZED VIEW creates one.">
        {#snippet row(it)}
          <th scope="row"><a href={href("tables", { name: it.name })}>{it.name}</a></th>
          <td>
            {#if it.isFailing}
              <span class="badge bad">failing</span>
            {:else if !it.hasData}
              <span class="badge warn">no data</span>
            {:else if it.entries === 0n}
              <span class="badge good">up to date</span>
            {:else}
              <span class="badge">behind</span>
            {/if}
          </td>
          <td>{it.sources}</td>
          <td class="number">{it.interval}</td>
          <td class="number">{count(it.entries)}</td>
          <td class="number">{it.lag}</td>
          <td class="detail">
            {it.method}{#if it.reason}: {it.reason}{/if}
            {#if it.error}<p>Last error: {it.error}</p>{/if}
          </td>
          <td>{#if live.can(Role.WRITER)}<Ask text="Refresh now" action={refreshView(it.name)} />{/if}</td>
        {/snippet}
      </Grid>
    {/snippet}
  </Loaded>
</Panel>
