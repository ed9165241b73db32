<!-- One cause of alarms. The error texts of its alarms are behind a disclosure. -->
<script lang="ts">
  import type { Incident } from "../generated/alluvium/v1/admin_pb";
  import { counted, duration, sentence, time } from "../lib/format";

  const { incident }: { incident: Incident } = $props();

  const LIST = new Intl.ListFormat("en-GB");
  const where = $derived.by(() => {
    const { members } = incident;
    if (members.length === 0) return "Whole cluster";
    return `${members.length === 1 ? "Node" : "Nodes"} ${LIST.format(members.map(String))}`;
  });
</script>

<li>
  <span class="badge {incident.alarms.some((it) => it.blocksReadiness) ? 'bad' : 'warn'}">{incident.kind}</span>
  <p><b>{incident.summary}</b></p>
  <p class="next">{where}, since {time(incident.startedAtMs)} UTC ({duration(incident.ageMs - (incident.ageMs % 1000n))})</p>
  <p class="next">Next step: <code>{incident.command}</code></p>
  <details class="next">
    <summary>Details of {counted(incident.alarms.length, "report")}</summary>
    {#each incident.alarms as { object, message, command }, at (at)}
      <p>
        <b>{sentence(object)}:</b>
        {message}
        {#if command !== incident.command}(<code>{command}</code>){/if}
      </p>
    {/each}
  </details>
</li>
