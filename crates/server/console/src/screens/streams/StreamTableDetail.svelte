<!-- One stream table: its counts, its streams or the events of one, and its live changes. -->
<script lang="ts">
  import Facts from "../../components/Facts.svelte";
  import LiveChanges from "../../components/LiveChanges.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { Failure } from "../../lib/api";
  import { count } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";
  import { href, MAIN, route } from "../../lib/route.svelte";
  import { describeStreams, parseKey, streamCounts } from "../../lib/streams";
  import StreamEvents from "./StreamEvents.svelte";
  import StreamList from "./StreamList.svelte";

  const REFRESH_MS = 5_000;

  const { name }: { name: string } = $props();
  const selected = $derived(route.text("stream"));
  let isStreamTable = $state(false);
  const counts = new Resource(async (signal) => {
    const [found] = await streamCounts(signal, name);
    isStreamTable = found !== undefined;
    if (!found) throw new Failure(`there is no stream table “${name}”`);
    return found;
  }, REFRESH_MS);
  const described = new Resource(async (signal) => (isStreamTable ? describeStreams(name, signal) : undefined));
</script>

<div class="panel-head">
  <h2 class="title"><a href={href("streams")}>All stream tables</a> / {name}</h2>
  <div class="controls"><a href={href("tables", { name, branch: MAIN })}>Open in Tables</a></div>
</div>

<Panel title="Counts">
  <Loaded resource={counts}>
    {#snippet children({ streams, lastPosition, firstVersion })}
      <Facts facts={[["Streams", count(streams)], ["Last position", count(lastPosition)], ["First version", firstVersion]]} />
    {/snippet}
  </Loaded>
</Panel>

{#if isStreamTable}
  <Loaded resource={described}>
    {#snippet children(table)}
      {#if table}
        {const key = $derived(table.columns.length === 0 ? [] : parseKey(selected, table))}
        {#if key}
          {#key selected}<StreamEvents {table} {key} />{/key}
        {:else}
          <StreamList {table} />
        {/if}
      {/if}
    {/snippet}
  </Loaded>
  <LiveChanges {name} />
{/if}
