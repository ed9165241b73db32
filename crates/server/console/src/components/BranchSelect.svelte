<!-- Selects the branch that a screen reads and writes. It is the `branch` parameter of the link. -->
<script lang="ts">
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { actions } from "../lib/actions.svelte";
  import { runSql, textRows } from "../lib/api";
  import { live } from "../lib/live.svelte";
  import { Resource } from "../lib/resource.svelte";
  import { MAIN, route } from "../lib/route.svelte";

  const REFRESH_MS = 10_000;

  const listed = new Resource(async (signal) => {
    void actions.done;
    if (!live.can(Role.READER)) return [];
    return textRows(await runSql("SELECT name FROM system.branches ORDER BY name", { local: true, onMain: true }, signal)).flat();
  }, REFRESH_MS);
  const names = $derived(new Set([MAIN, ...(listed.value ?? []), route.branch]));

  function select({ currentTarget }: { currentTarget: HTMLSelectElement }): void {
    // Positions do not carry over, because a branch has its own history.
    location.hash = route.with({ branch: currentTarget.value, at: "", before: "", offset: "", files: "" });
  }
</script>

{#if live.can(Role.READER) || route.branch !== MAIN}
  <div class="controls">
    {#if route.branch !== MAIN}<span class="badge warn">not on main</span>{/if}
    <label class="inline">
      Branch
      <select value={route.branch} onchange={select}>
        {#each names as name (name)}<option>{name}</option>{/each}
      </select>
    </label>
  </div>
{/if}
