<!-- Tails a table or view. It connects only when asked to. -->
<script lang="ts">
  import { create } from "@bufbuild/protobuf";
  import { onDestroy, untrack } from "svelte";

  import { SqlResultSchema } from "../generated/alluvium/v1/admin_pb";
  import { count, counted } from "../lib/format";
  import { CHANGES_MAX, Tail } from "../lib/tail.svelte";
  import Panel from "./Panel.svelte";
  import Problem from "./Problem.svelte";
  import ResultTable from "./ResultTable.svelte";

  const BUTTONS = { idle: "Follow", connecting: "Stop", following: "Stop", stopped: "Resume" };
  const EMPTY = {
    idle: "Follow shows each change as it commits.",
    connecting: "Connecting…",
    following: "Waiting for changes.",
    stopped: "No changes were received.",
  };

  /** The parent creates the component again for another name. */
  const { name }: { name: string } = $props();
  const tail = new Tail(untrack(() => name));
  // A change has the columns that the table had at its index.
  const result = $derived.by(() => {
    const columns = [...new Set(tail.changes.flatMap((change) => [...change.keys()]))];
    return create(SqlResultSchema, {
      columns: columns.map((name) => ({ name, numeric: name === "_index" })),
      rows: tail.changes.map((change) => ({ values: columns.map((name) => change.get(name) ?? { text: "" }) })),
    });
  });

  onDestroy(() => tail.disconnect());

  // Browsers allow six connections to a host, so hidden tabs release theirs.
  function onVisibilityChange(): void {
    if (document.hidden) tail.disconnect();
    else if (tail.isRunning) tail.start();
  }
</script>

<svelte:document onvisibilitychange={onVisibilityChange} />

<Panel title="Live changes">
  {#snippet controls()}
    {#if tail.received > 0}
      <span class="muted">
        {counted(tail.received, "change")}{tail.received > CHANGES_MAX ? `, of which the newest ${count(CHANGES_MAX)} are kept` : ""}
      </span>
    {/if}
    {#if tail.state !== "idle"}<span class={["badge", { good: tail.state === "following" }]}>{tail.state}</span>{/if}
    <button onclick={() => (tail.isRunning ? tail.stop() : tail.start())}>{BUTTONS[tail.state]}</button>
    <button disabled={tail.state === "idle"} onclick={() => tail.clear()}>Clear</button>
  {/snippet}
  {#if tail.failure}<Problem failure={tail.failure} />{/if}
  <ResultTable {result} empty={EMPTY[tail.state]} />
</Panel>
