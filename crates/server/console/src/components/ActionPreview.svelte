<!-- What an action would do with the fields as they are now. -->
<script lang="ts">
  import type { Preview, Values } from "../lib/actions.svelte";
  import { Resource } from "../lib/resource.svelte";
  import Grid from "./Grid.svelte";
  import Loaded from "./Loaded.svelte";

  const TYPING_MS = 300;

  const { preview, values }: { preview: Preview; values: Values } = $props();
  const rows = new Resource(async (signal) => {
    const typed = values;
    await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
    signal.throwIfAborted();
    return preview.load(typed, signal);
  });
</script>

<div aria-live="polite">
  <!-- The last result is that of other values. -->
  {#if rows.loading}
    <p class="placeholder loading">Loading…</p>
  {:else}
    <Loaded resource={rows}>
      {#snippet children(items)}
        <Grid label={preview.label} columns={preview.columns} {items} empty="Nothing would change.">
          {#snippet row(cells)}
            {#each cells as cell, at (at)}
              <td class={{ number: preview.columns[at]?.startsWith("#") }}>{cell}</td>
            {/each}
          {/snippet}
        </Grid>
      {/snippet}
    </Loaded>
  {/if}
</div>
