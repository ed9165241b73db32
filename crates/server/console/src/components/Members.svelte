<!-- The members with their role, lag and digest, and optionally more columns. -->
<script lang="ts">
  import type { Snippet } from "svelte";

  import type { MemberView } from "../lib/cluster";
  import { count, duration, NONE, UNKNOWN } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import Grid from "./Grid.svelte";

  const DIGEST_CHARS = 12;

  interface Props {
    members: MemberView[];
    moreColumns?: string[];
    more?: Snippet<[MemberView]>;
  }

  const { members, moreColumns = [], more }: Props = $props();
  const columns = $derived(["Node", "Role", "State", "#Lag", "Digest", "Peer address", ...moreColumns]);

  /** Whether another member has a different digest at the same index. */
  function differs({ report }: MemberView): boolean {
    const same = members.filter((it) => it.report?.digestIndex === report?.digestIndex);
    return same.some((it) => it.report?.digest !== report?.digest);
  }
</script>

<Grid label="Members" {columns} items={members} key={(it) => it.member.node} empty="This node knows no members yet.">
  {#snippet row(view)}
    {const { member, report } = $derived(view)}
    <!-- The last known leader may be the node that has stopped responding. -->
    {const role = $derived(live.failure && view.role === "leader" ? "voter" : view.role)}
    {const lag = $derived(live.failure || view.lag === undefined ? UNKNOWN : count(view.lag))}
    <th scope="row">
      {#if view.consoleUrl && !view.isSelf}
        <a href={view.consoleUrl}>Node {member.node}</a>
      {:else}
        Node {member.node}
      {/if}
      {#if view.isSelf}<span class="muted">(this node)</span>{/if}
    </th>
    <td><span class={["badge", { accent: role === "leader" }]}>{role}</span></td>
    <td class="nowrap">
      {#if live.failure}
        <span class="badge">was {view.state}</span>
      {:else}
        <span class="badge {view.state === 'up' ? 'good' : 'bad'}">{view.state}</span>
      {/if}
      {#if view.state === "unreachable" && member.silentMs !== undefined}
        <span class="muted">for {duration(member.silentMs)}</span>
      {/if}
    </td>
    <td class="number">{role === "leader" ? NONE : lag}</td>
    <td class="nowrap">
      {#if report?.digest === undefined}
        {NONE}
      {:else}
        <code title={report.digest}>{report.digest.slice(0, DIGEST_CHARS)}</code>
        <span class="muted">at {count(report.digestIndex)}</span>
        {#if differs(view)}<span class="badge bad">differs</span>{/if}
      {/if}
    </td>
    <td><code>{member.address || NONE}</code></td>
    {@render more?.(view)}
  {/snippet}
</Grid>
