<!-- A titled section, with optional controls beside the title. -->
<script lang="ts">
  import type { Snippet } from "svelte";

  const { title, controls, children }: { title: string; controls?: Snippet; children: Snippet } = $props();
  const id = $props.id();
</script>

<section class="panel" aria-labelledby={id}>
  <div class="panel-head">
    <h2 {id}>{title}</h2>
    {#if controls}<div class="controls">{@render controls()}</div>{/if}
  </div>
  {@render children()}
</section>
