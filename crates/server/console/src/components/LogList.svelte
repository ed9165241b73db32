<!-- A page of decoded log entries. Its position is the `before` parameter of the link. -->
<script lang="ts">
  import type { LogRecord } from "../generated/alluvium/v1/lake_pb";
  import { bytes, count, NONE, time } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { type LogFilter, LogSearch } from "../lib/log_search.svelte";
  import { href, route } from "../lib/route.svelte";
  import Grid from "./Grid.svelte";
  import LongText from "./LongText.svelte";
  import Problem from "./Problem.svelte";

  const COLUMNS = ["#Index", "Time (UTC)", "Kind", "Table", "User", "#Rows", "#Size", "Detail"];

  const { filter, size, follows = true }: { filter: LogFilter; size: number; follows?: boolean } = $props();
  const before = $derived(route.number("before"));
  const connected = $derived(live.failure === undefined);
  let retries = $state(0);

  const search = $derived.by(() => {
    void [before, connected, retries];
    return new LogSearch(filter, size);
  });

  $effect(() => {
    const obsolete = new AbortController();
    void search.run(before, () => follows && !document.hidden, obsolete.signal);
    return () => obsolete.abort();
  });

  const empty = $derived(search.searching ? "Loading…" : "No entry in the log matches.");
  const tableOf = (record: LogRecord): string | undefined => record.table ?? filter.table;

  /** A table of another branch is named `branch/table`. */
  function tableLink(qualified: string, at: bigint): string {
    const [name, branch] = qualified.split("/").reverse();
    return href("tables", { name, at, branch });
  }

  /** Shortens the hash in the entries that have one. */
  function brief({ kind, detail }: LogRecord): string {
    return ["attest", "checkpoint"].includes(kind) ? detail.replace(/([0-9a-f]{12})[0-9a-f]{52}/, "$1…") : detail;
  }
</script>

{#if search.failure}
  <Problem failure={search.failure} retry={() => (retries += 1)} />
{:else}
  <Grid label="Log entries" columns={COLUMNS} items={search.records} key={(it) => it.index} {empty}>
    {#snippet row(record)}
      {const name = $derived(tableOf(record))}
      <th scope="row" class="number">{count(record.index)}</th>
      <td class="nowrap">{time(record.proposedAtMs)}</td>
      <td><span class="badge">{record.kind}</span></td>
      <td>
        {#if name === undefined}
          {NONE}
        {:else}
          <!-- A dropped table has no state at the entry that drops it. -->
          {const at = $derived(record.kind === "drop" ? record.index - 1n : record.index)}
          <a href={tableLink(name, at)} aria-label="{name} as of index {at}">{name}</a>
        {/if}
      </td>
      <td>{record.actor || NONE}</td>
      <td class="number">{count(record.rows)}</td>
      <td class="number">{bytes(record.bytes)}</td>
      <td class="detail" title={record.detail}><LongText text={brief(record)} /></td>
    {/snippet}
  </Grid>
  <div class="pager">
    {#if search.searching}
      {#if search.older !== undefined}<span class="loading">Searching at index {count(search.older)}…</span>{/if}
    {:else if search.older === undefined && search.first > 1n}
      <span>Entries before index {count(search.first)} have been purged from the log.</span>
    {/if}
    {#if before !== undefined}<a class="button" href={route.with({ before: undefined })}>Newest</a>{/if}
    {#if !search.searching && search.older !== undefined}
      <a class="button" href={route.with({ before: search.older })}>Older</a>
    {/if}
  </div>
{/if}
