<!-- The backup schedule of this node, and the backups at its location or another. -->
<script lang="ts">
  import Ask from "../components/Ask.svelte";
  import Facts from "../components/Facts.svelte";
  import Grid from "../components/Grid.svelte";
  import Loaded from "../components/Loaded.svelte";
  import Pager from "../components/Pager.svelte";
  import Panel from "../components/Panel.svelte";
  import type { BackupSchedule } from "../generated/alluvium/v1/admin_pb";
  import { type BucketPlace, Role } from "../generated/alluvium/v1/lake_pb";
  import type { Action } from "../lib/actions.svelte";
  import { admin, lake } from "../lib/api";
  import { placeFields, placeOf } from "../lib/bucket_actions";
  import { bytes, count, counted, duration, sentence, time } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { Resource } from "../lib/resource.svelte";

  const PAGE = 25;
  // Each listing reads the location.
  const REFRESH_MS = 15_000;
  const COLUMNS = ["Time (UTC)", "#Index", "#Restorable from", "#Tables", "#Files", "#Size"];

  // Not in the link, because a link must not make the node connect to an endpoint.
  let chosen = $state.raw<BucketPlace>();
  let offset = $state(0);
  const listed = new Resource(
    async (signal) => (live.can(Role.ADMIN) ? admin.listBackups({ place: chosen }, { signal }) : undefined),
    REFRESH_MS,
  );
  const schedule = $derived(listed.value?.schedule);
  const backups = $derived(listed.value?.backups ?? []);
  const place = $derived(chosen ?? schedule?.place);
  const overdue = $derived(live.current?.status?.health?.alarms.find((it) => it.kind === "backup_overdue"));

  function retention({ keepCount, keepMs }: BackupSchedule): string {
    if (keepCount !== undefined) return counted(keepCount, "backup");
    return keepMs === undefined ? "all backups" : duration(keepMs);
  }

  function backUp(): Action {
    return {
      title: "Back up the cluster",
      explanation: "Copies what the location does not have yet. A directory is on this node's machine.",
      verb: "Back up",
      fields: placeFields(place),
      async run(values) {
        const { index, copiedBytes, notices } = await lake.createBackup({ place: placeOf(values) });
        [chosen, offset] = [placeOf(values), 0];
        return [`Backed up index ${count(index)}, copying ${bytes(copiedBytes)}`, ...notices.map(sentence)].join(". ") + ".";
      },
    };
  }

  function browse(): Action {
    return {
      title: "List the backups at a location",
      explanation: "This node reads the location. The schedule does not change.",
      verb: "List",
      fields: placeFields(place),
      async run(values) {
        [chosen, offset] = [placeOf(values), 0];
        return "";
      },
    };
  }
</script>

{#if live.can(Role.ADMIN)}
  {#if overdue}<p class="banner warn"><b>Overdue:</b> {overdue.message}</p>{/if}
  {#if listed.value}
    <Panel title="Schedule of this node">
      {#if schedule}
        <Facts facts={[["Location", schedule.place?.url ?? ""], ["Every", duration(schedule.everyMs)], ["Keeps", retention(schedule)]]} />
      {:else}
        <p class="placeholder">No backups are scheduled. Start every node with <code>--backup-to</code> to schedule them.</p>
      {/if}
    </Panel>
  {/if}
  <Panel title="Backups">
    {#snippet controls()}
      {#if chosen}<code class="detail muted">{chosen.url}</code>{/if}
      <Ask text="Choose location" action={browse()} local />
      <Ask text="Back up now" action={backUp()} />
    {/snippet}
    <Loaded resource={listed}>
      {#if listed.value?.problem}
        <p class="banner bad problem" role="alert">{sentence(listed.value.problem)}</p>
      {:else}
        {const empty = $derived(place ? "There are no backups at this location." : "Choose a location to list its backups.")}
        <Grid label="Backups" columns={COLUMNS} items={backups.slice(offset, offset + PAGE)} {empty}>
          {#snippet row(backup)}
            <th scope="row">{time(backup.timeMs)}</th>
            <td class="number">{count(backup.index)}</td>
            <td class="number">{count(backup.restorableFrom)}</td>
            <td class="number">{count(backup.tables)}</td>
            <td class="number">{count(backup.files)}</td>
            <td class="number">{bytes(backup.bytes)}</td>
          {/snippet}
        </Grid>
        <Pager {offset} size={PAGE} total={backups.length} go={(to) => (offset = to)} />
      {/if}
    </Loaded>
  </Panel>
{:else}
  <p class="placeholder">Backups are shown only to administrators.</p>
{/if}
