<!-- The buckets, the lag of the rescue copies, and failed requests. -->
<script lang="ts">
  import Ask from "../components/Ask.svelte";
  import Facts from "../components/Facts.svelte";
  import Grid from "../components/Grid.svelte";
  import Loaded from "../components/Loaded.svelte";
  import Panel from "../components/Panel.svelte";
  import ResultTable from "../components/ResultTable.svelte";
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { actions } from "../lib/actions.svelte";
  import { lake, runSql } from "../lib/api";
  import { putBucket, removeBucket, setRescue, unsetRescue } from "../lib/bucket_actions";
  import { bytes, count, duration, UNKNOWN } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { Resource } from "../lib/resource.svelte";

  // Each listing sends a request to every bucket.
  const REFRESH_MS = 10_000;
  const ERRORS = `SELECT to_timestamp_millis(CAST(at_ms AS bigint)) AS time, bucket, operation, key, error
    FROM system.bucket_errors ORDER BY at_ms DESC LIMIT 500`;

  const buckets = new Resource(async (signal) => {
    void actions.done;
    return live.can(Role.READER) ? lake.listBuckets({}, { signal }) : undefined;
  }, REFRESH_MS);
  const errors = new Resource(
    async (signal) => (live.can(Role.READER) ? runSql(ERRORS, { local: true }, signal) : undefined),
    REFRESH_MS,
  );
  const copies = $derived(buckets.value?.copies);
</script>

{#if live.can(Role.READER)}
  <Panel title="Buckets">
    {#snippet controls()}{#if live.can(Role.ADMIN)}<Ask text="Add bucket" action={putBucket()} />{/if}{/snippet}
    <Loaded resource={buckets}>
      {#snippet children(listed)}
        <Grid
          label="Buckets"
          columns={["Bucket", "Location", "#Tables", "State", "Actions"]}
          items={listed?.buckets ?? []}
          key={(it) => it.name}
          empty="No buckets."
        >
          {#snippet row(bucket)}
            {const { name, place, problem } = $derived(bucket)}
            <th scope="row">{name} {#if name === copies?.bucket}<span class="badge accent">rescue</span>{/if}</th>
            <td class="detail">
              {#if place}
                <code>{place.url}</code>
              {:else}
                <span class="muted">{name === "local" ? "Each node's data directory" : "From the node's configuration"}</span>
              {/if}
            </td>
            <td class="number">{count(bucket.datasets)}</td>
            <td>
              <span class="badge {problem ? 'bad' : 'good'}">{problem ? "failing" : "reachable"}</span>
              {#if problem}<p class="error">{problem}</p>{/if}
            </td>
            <td class="actions">
              {#if place && live.can(Role.ADMIN)}
                <Ask text="Change" action={putBucket(bucket)} />
                {#if name !== copies?.bucket}<Ask text="Use for rescue" action={setRescue(name)} />{/if}
                <Ask text="Remove" action={removeBucket(name)} />
              {/if}
            </td>
          {/snippet}
        </Grid>
      {/snippet}
    </Loaded>
  </Panel>

  {#if buckets.value}
    <Panel title="Rescue copies">
      {#snippet controls()}
        {#if copies && live.can(Role.ADMIN)}<Ask text="Stop copying" action={unsetRescue(copies.bucket)} />{/if}
      {/snippet}
      {#if copies}
        <Facts
          facts={[
            ["Rescue bucket", copies.bucket],
            ["Objects", `${count(copies.objects)} (${bytes(copies.bytes)})`],
            ["Not yet copied", `${count(copies.missing)} (${bytes(copies.missingBytes)})`],
            ["Lag", copies.problem && copies.behindMs === 0n ? UNKNOWN : duration(copies.behindMs)],
          ]}
        />
        {#if copies.problem}<p class="banner bad problem">{copies.problem}</p>{/if}
      {:else}
        <p class="placeholder">No rescue bucket is set, so shared buckets have no second copy.</p>
      {/if}
    </Panel>
  {/if}

  <Panel title="Failed requests of this node">
    <Loaded resource={errors}>
      {#snippet children(result)}{#if result}<ResultTable {result} empty="No request to a bucket has failed." />{/if}{/snippet}
    </Loaded>
  </Panel>
{:else}
  <p class="placeholder">Buckets are shown only with the global reader role.</p>
{/if}
