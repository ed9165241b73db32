<!-- The head of one stream, and one page of its events, the newest first. -->
<script lang="ts">
  import Facts from "../../components/Facts.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import ResultTable from "../../components/ResultTable.svelte";
  import { NONE } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";
  import { href, MAIN, route } from "../../lib/route.svelte";
  import { readStream, type StreamKey, type StreamTable } from "../../lib/streams";

  const { table, key }: { table: StreamTable; key: StreamKey } = $props();
  const before = $derived(route.text("before"));
  const page = new Resource((signal) => readStream(table, key, before, signal));

  function empty(head?: string): string {
    if (head === undefined) return "This stream has never had an event.";
    return before === undefined ? "A TTL or an erasure has removed all its events." : "It has no older events.";
  }
</script>

<Panel title={key.length === 0 ? "Events" : `Events of ${key.join(", ")}`}>
  {#snippet controls()}
    {#if key.length > 0}<a href={route.with({ stream: undefined, before: undefined })}>All streams</a>{/if}
    {#if page.value}<a href={href("sql", { q: page.value.events.sql, branch: MAIN })}>Open in SQL</a>{/if}
    <button onclick={() => page.reload()}>Refresh</button>
  {/snippet}
  <Loaded resource={page}>
    {#snippet children({ head, events, older })}
      <Facts facts={[["Head", head ?? NONE]]} />
      <ResultTable result={events} empty={empty(head)} />
      <div class="pager">
        {#if before !== undefined}<a class="button" href={route.with({ before: undefined })}>Newest</a>{/if}
        {#if older !== undefined}<a class="button" href={route.with({ before: older })}>Older</a>{/if}
      </div>
    {/snippet}
  </Loaded>
</Panel>
