<!-- Says on every screen when what it shows may be stale. -->
<script lang="ts">
  import type { LiveStatus } from "../generated/alluvium/v1/admin_pb";
  import { memberViews } from "../lib/cluster";
  import { count, time } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { route } from "../lib/route.svelte";

  const { current }: { current: LiveStatus } = $props();
  const others = $derived(memberViews(current).filter((it) => !it.isSelf && it.consoleUrl));
</script>

{#if live.failure}
  <div class="banner bad" role="alert">
    <b>Disconnected: {live.failure.message}.</b>
    This is the state of {time(live.receivedAt)} UTC. Reconnecting…
    {#each others as { member, consoleUrl } (member.node)}
      <a href="{consoleUrl}{route.with({})}">Open node {member.node}</a>
    {/each}
  </div>
{:else if !current.hasQuorum && route.screen !== "overview"}
  <div class="banner bad" role="alert">
    <b>No quorum.</b>
    This is what node {current.status?.nodeId} knows, up to index {count(live.applied)}. It may be
    stale, and nothing can be changed until a majority of the voters is back.
  </div>
{/if}
