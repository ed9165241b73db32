<!-- Chooses the log index that a screen reads at. It is the `at` parameter of the link. -->
<script lang="ts">
  import { live } from "../lib/live.svelte";
  import { route } from "../lib/route.svelte";

  /** With the oldest readable index, there is also a slider. */
  const { floor }: { floor?: bigint } = $props();
  const at = $derived(route.number("at"));

  function choose({ currentTarget }: { currentTarget: HTMLInputElement }): void {
    if (currentTarget.reportValidity()) route.replace({ at: currentTarget.value });
  }
</script>

<div class="controls">
  {#if floor !== undefined}
    <input
      type="range"
      aria-label="Log index"
      min={Math.max(Number(floor), 1)}
      max={Number(live.applied)}
      value={Number(at ?? live.applied)}
      onchange={choose}
    />
  {/if}
  <label class="inline">
    As of index
    <input class="short" type="number" min="1" placeholder="latest" value={at?.toString() ?? ""} onchange={choose} />
  </label>
  {#if at !== undefined}<button onclick={() => route.replace({ at: undefined })}>Latest</button>{/if}
</div>
