<!-- The disk, memory and CPU use of each member. -->
<script lang="ts">
  import type { MemberView } from "../lib/cluster";
  import { bytes, counted, rounded, UNKNOWN } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import Grid from "./Grid.svelte";
  import Panel from "./Panel.svelte";

  const WARN_PERCENT = 90n;

  const { members }: { members: MemberView[] } = $props();
</script>

{#snippet usage(used: bigint, total: bigint, text: string)}
  <td class="nowrap">
    {#if total === 0n}
      <span class="muted">{UNKNOWN}</span>
    {:else}
      {const percent = $derived((used * 100n) / total)}
      <span class="usage {percent < WARN_PERCENT ? 'accent' : 'warn'}"><i style:width="{percent}%"></i></span>{text}
    {/if}
  </td>
{/snippet}

<Panel title="Resources">
  <Grid label="Resources" columns={["Node", "Disk", "Memory", "CPU"]} items={members} empty="This node knows no members yet.">
    {#snippet row({ member, report })}
      <th scope="row">Node {member.node}</th>
      {#if report?.resources && !live.failure}
        {const { diskBytes, diskFreeBytes, memoryBytes, memoryLimitBytes, cpuPercent, cpus } = $derived(report.resources)}
        {@render usage(diskBytes - diskFreeBytes, diskBytes, `${bytes(diskFreeBytes)} free of ${bytes(diskBytes)}`)}
        {@render usage(memoryBytes, memoryLimitBytes, `${bytes(memoryBytes)} of ${bytes(memoryLimitBytes)}`)}
        {@render usage(cpuPercent, cpus * 100n, `${rounded(Number(cpuPercent) / 100)} of ${counted(cpus, "core")}`)}
      {:else}
        <td colspan="3" class="muted">{UNKNOWN}</td>
      {/if}
    {/snippet}
  </Grid>
</Panel>
