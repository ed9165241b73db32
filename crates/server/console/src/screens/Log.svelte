<!-- The entries of the log, filtered by table, user and kind. -->
<script lang="ts">
  import LogList from "../components/LogList.svelte";
  import Panel from "../components/Panel.svelte";
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { live } from "../lib/live.svelte";
  import { route } from "../lib/route.svelte";

  const PAGE = 50;
  const KINDS = `access append attest blank blob bucket checkpoint compact drop drop_view evolve expire keep
    maintenance membership open_session put_view register seal stage swept tombstone transaction upsert`.split(/\s+/);

  const table = $derived(route.text("table"));
  const actor = $derived(route.text("user"));
  const kind = $derived(route.text("kind"));
  const before = $derived(route.number("before"));
  const hideCheckpoints = $derived(route.text("checkpoints") === undefined && kind !== "checkpoint");
  const filter = $derived({ table, actor, kind, hideCheckpoints });
  let follows = $state(true);

  function setFilter({ currentTarget }: { currentTarget: HTMLInputElement | HTMLSelectElement }): void {
    route.replace({ [currentTarget.name]: currentTarget.value.trim(), before: undefined });
  }

  function jump({ currentTarget }: { currentTarget: HTMLInputElement }): void {
    if (!currentTarget.reportValidity()) return;
    route.replace({ before: currentTarget.value === "" ? undefined : currentTarget.valueAsNumber + 1 });
  }
</script>

{#if live.can(Role.READER)}
  <Panel title="Entries">
    {#snippet controls()}
      <label class="inline">Table <input class="short" name="table" value={table ?? ""} onchange={setFilter} /></label>
      <label class="inline">User <input class="short" name="user" value={actor ?? ""} onchange={setFilter} /></label>
      <label class="inline">
        Kind
        <select name="kind" value={kind ?? ""} onchange={setFilter}>
          <option value="">any</option>
          {#each KINDS as name (name)}<option>{name}</option>{/each}
        </select>
      </label>
      <label class="inline">
        Up to index
        <input class="short" type="number" min="1" placeholder="latest" value={before ? String(before - 1n) : ""} onchange={jump} />
      </label>
      <label class="inline">
        <input
          type="checkbox"
          checked={!hideCheckpoints}
          disabled={kind === "checkpoint"}
          onchange={(event) => route.replace({ checkpoints: event.currentTarget.checked ? "on" : undefined })}
        />
        Checkpoints
      </label>
      <label class="inline"><input type="checkbox" bind:checked={follows} disabled={before !== undefined} /> Live</label>
    {/snippet}
    <LogList {filter} size={PAGE} {follows} />
  </Panel>
{:else}
  <p class="placeholder">The log is shown only with the global reader role.</p>
{/if}
