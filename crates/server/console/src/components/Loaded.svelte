<!-- Shows the value of a request, or its loading or error state. -->
<script lang="ts" generics="T">
  import type { Snippet } from "svelte";

  import type { Resource } from "../lib/resource.svelte";
  import Problem from "./Problem.svelte";

  const { resource, children }: { resource: Resource<T>; children: Snippet<[T]> } = $props();
</script>

{#if resource.failure}
  <Problem failure={resource.failure} retry={() => resource.reload()} />
{:else if resource.value === undefined}
  <p class="placeholder loading">Loading…</p>
{:else}
  {@render children(resource.value)}
{/if}
