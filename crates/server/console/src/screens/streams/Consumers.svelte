<!-- The consumers, with their position and lag. -->
<script lang="ts">
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { runSql, textRows } from "../../lib/api";
  import { count, duration, NONE } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";

  const REFRESH_MS = 5_000;
  const SELECT = `SELECT name, tables, "position", lag_entries, lag_seconds, hold_seconds, expired, needs_snapshot, owner
    FROM system.consumers ORDER BY name`;

  const consumers = new Resource(async (signal) => {
    const rows = textRows(await runSql(SELECT, { local: true }, signal));
    return rows.map(([name, tables, position, entries = "0", lag, hold, expired, snapshot, owner = NONE]) => ({
      name,
      tables,
      position,
      owner,
      entries: BigInt(entries),
      lagMs: Number(lag) * 1_000,
      holdMs: Number(hold) * 1_000,
      isExpired: expired === "true",
      needsSnapshot: snapshot === "true",
    }));
  }, REFRESH_MS);
</script>

<Panel title="Consumers">
  <Loaded resource={consumers}>
    {#snippet children(items)}
      <Grid
        label="Consumers"
        columns={["Consumer", "State", "Tables", "Position", "#Lag in entries", "#Lag", "#Hold", "Owner"]}
        {items}
        key={(it) => it.name}
        empty="No consumers. CREATE CONSUMER creates one."
      >
        {#snippet row(it)}
          <th scope="row">{it.name}</th>
          <td>
            {#if it.isExpired}
              <span class="badge bad">expired</span>
            {:else if it.lagMs > it.holdMs / 2}
              <!-- The threshold of the alarm `consumer_lagging`. -->
              <span class="badge warn">past half of its hold</span>
            {:else if it.needsSnapshot}
              <span class="badge">snapshot pending</span>
            {:else if it.entries > 0n}
              <span class="badge">behind</span>
            {:else}
              <span class="badge good">up to date</span>
            {/if}
          </td>
          <td>{it.tables}</td>
          <td class="detail"><code>{it.position}</code></td>
          <td class="number">{count(it.entries)}</td>
          <td class="number">{duration(it.lagMs)}</td>
          <td class="number">{duration(it.holdMs)}</td>
          <td>{it.owner}</td>
        {/snippet}
      </Grid>
    {/snippet}
  </Loaded>
</Panel>
