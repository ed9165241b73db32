<!-- Whether the data is safe, what to do if not, the members, and recent activity. -->
<script lang="ts">
  import Chart from "../components/Chart.svelte";
  import Facts from "../components/Facts.svelte";
  import Incident from "../components/Incident.svelte";
  import Members from "../components/Members.svelte";
  import Panel from "../components/Panel.svelte";
  import Resources from "../components/Resources.svelte";
  import type { Sample } from "../generated/alluvium/v1/admin_pb";
  import { memberViews, safety } from "../lib/cluster";
  import { bytes, count, duration, rounded, sentence } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { href, MAIN } from "../lib/route.svelte";

  let withCheckpoints = $state(false);

  function entries({ entriesPerSecond, checkpointsPerSecond }: Sample): number {
    return withCheckpoints ? entriesPerSecond : Math.max(entriesPerSecond - checkpointsPerSecond, 0);
  }
</script>

{#if live.current?.status}
  {const status = $derived(live.current.status)}
  {const { tone, text } = $derived(safety(live.current))}
  {const incidents = $derived(live.current.incidents)}
  {const notices = $derived(status.health?.notices ?? [])}
  <section class="verdict {live.failure ? 'plain' : tone}" aria-label="Summary">
    <p aria-live="polite">{live.failure ? "The current state is unknown: this node does not respond." : text}</p>
    <Facts
      facts={[
        ["Applied index", count(status.applied)],
        ["Digests equal at", count(status.agreedAt)],
        ["Term", count(status.term)],
        ["Tables", count(status.datasets)],
        ["Log", bytes(status.logBytes)],
      ]}
    />
  </section>

  {#if incidents.length + notices.length > 0}
    <Panel title="Alarms and notices">
      <ul class="alarms">
        {#each incidents as incident, at (at)}
          <Incident {incident} />
        {/each}
        {#each notices as notice, at (at)}
          <li>
            <span class="badge">notice</span>
            <p><b>{sentence(notice.object)}:</b> {notice.message}</p>
            <p class="next">Next step: <a href={href("sql", { q: notice.command, branch: MAIN })}><code>{notice.command}</code></a></p>
          </li>
        {/each}
      </ul>
    </Panel>
  {/if}

  <Panel title="Members">
    {#snippet controls()}{#if incidents.length === 0 && !live.failure}<span class="muted">No alarms</span>{/if}{/snippet}
    <Members members={memberViews(live.current)} />
  </Panel>

  <Resources members={memberViews(live.current)} />

  <div class="charts">
    <Chart
      title="Writes and queries"
      format={(value) => `${rounded(value)}/s`}
      series={[
        { label: "Log entries", of: entries },
        { label: "Queries", of: (sample) => sample.queriesPerSecond },
      ]}
    >
      {#snippet controls()}
        <label class="inline muted"><input type="checkbox" bind:checked={withCheckpoints} /> Checkpoints</label>
      {/snippet}
    </Chart>
    <Chart
      title="Mean latency on this node"
      format={duration}
      series={[
        { label: "Writes", of: (sample) => sample.commandMs },
        { label: "Queries", of: (sample) => sample.queryMs },
      ]}
    />
    <Chart
      title="Log size"
      format={bytes}
      steps={Array.from({ length: 50 }, (_, power) => 2 ** power)}
      series={[{ label: "Segments", of: (sample) => Number(sample.logBytes) }]}
    />
  </div>
{/if}
