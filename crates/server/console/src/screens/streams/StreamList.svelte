<!-- One page of a table's streams, and a form that opens any stream. -->
<script lang="ts">
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { NONE } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";
  import { route } from "../../lib/route.svelte";
  import { listStreams, parseKey, type StreamKey, type StreamTable } from "../../lib/streams";

  const { table }: { table: StreamTable } = $props();
  const after = $derived(route.text("after"));
  const page = new Resource((signal) => listStreams(table, parseKey(after, table), signal));
  const link = (key: StreamKey): string => route.with({ stream: JSON.stringify(key), before: undefined });

  function open(event: SubmitEvent & { currentTarget: HTMLFormElement }): void {
    event.preventDefault();
    location.hash = link(new FormData(event.currentTarget).getAll("key").map(String));
  }
</script>

<Panel title="Streams">
  {#snippet controls()}
    <form class="controls" onsubmit={open}>
      {#each table.columns as { name } (name)}
        <label class="inline">{name} <input name="key" autocomplete="off" spellcheck="false" /></label>
      {/each}
      <button>Open</button>
    </form>
    <button onclick={() => page.reload()}>Refresh</button>
  {/snippet}
  <Loaded resource={page}>
    {#snippet children({ streams, next })}
      <Grid
        label="Streams"
        columns={[`Stream (${table.columns.map((it) => it.name).join(", ")})`, "#Head"]}
        items={streams}
        empty={after === undefined ? "The table has no events." : "No further stream has events."}
      >
        {#snippet row({ key, head = NONE })}
          <th scope="row"><a href={link(key)}>{key.map((text) => (text.trim() === "" ? `“${text}”` : text)).join(", ")}</a></th>
          <td class="number">{head}</td>
        {/snippet}
      </Grid>
      <div class="pager">
        {#if after !== undefined}<a class="button" href={route.with({ after: undefined })}>First</a>{/if}
        {#if next}<a class="button" href={route.with({ after: JSON.stringify(next) })}>Next</a>{/if}
      </div>
    {/snippet}
  </Loaded>
</Panel>
