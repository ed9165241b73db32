<!-- One table or view, now or as of an index. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import IndexPicker from "../../components/IndexPicker.svelte";
  import LiveChanges from "../../components/LiveChanges.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import LogList from "../../components/LogList.svelte";
  import Panel from "../../components/Panel.svelte";
  import ResultTable from "../../components/ResultTable.svelte";
  import { Role } from "../../generated/alluvium/v1/lake_pb";
  import { actions } from "../../lib/actions.svelte";
  import { admin, identifier, runSql } from "../../lib/api";
  import { describe } from "../../lib/catalog";
  import { count } from "../../lib/format";
  import { clone, dropView, erase } from "../../lib/history_actions";
  import { live } from "../../lib/live.svelte";
  import { Resource } from "../../lib/resource.svelte";
  import { href, MAIN, route } from "../../lib/route.svelte";
  import { streamCounts } from "../../lib/streams";
  import { compact, drop, expire, optimize, seal } from "../../lib/table_actions";
  import MaterializedViews from "./MaterializedViews.svelte";
  import TableColumns from "./TableColumns.svelte";
  import TableFacts from "./TableFacts.svelte";
  import TableStructure from "./TableStructure.svelte";

  const PREVIEW_ROWS = 100;
  const HISTORY_PAGE = 10;

  const { name }: { name: string } = $props();
  const asOf = $derived(route.number("at"));
  const fileOffset = $derived(route.number("files") ?? 0n);
  const select = $derived(`SELECT * FROM public.${identifier(name)} LIMIT ${PREVIEW_ROWS}`);
  const history = $derived({ table: name });

  const details = new Resource((signal) => {
    void actions.done;
    return admin.describeTable({ name, asOf, fileOffset }, { signal });
  });
  const index = $derived(details.value?.index);
  const kind = $derived(details.value?.summary?.kind);
  const table = $derived(kind?.case === "table" ? kind.value : undefined);
  const changes = $derived(`SELECT * FROM changes('${identifier(name)}', ${table?.floor}) LIMIT ${PREVIEW_ROWS}`);
  const preview = new Resource(async (signal) =>
    index === undefined ? undefined : runSql(select, { asOf: index, local: true }, signal),
  );
  const catalog = new Resource(async (signal) => (index === undefined ? undefined : describe(name, signal)));
  const isMaterialized = $derived(catalog.value?.isMaterialized === true && route.branch === MAIN);
  const isStreamTable = new Resource(async (signal) => {
    const isListed = table && asOf === undefined && route.branch === MAIN && live.can(Role.READER);
    return isListed && (await streamCounts(signal, name)).length > 0;
  });
</script>

<div class="panel-head">
  <h2 class="title"><a href={href("tables", { at: asOf })}>All tables</a> / {name}</h2>
  <div class="controls">
    {#if isStreamTable.value}<a href={href("streams", { name })}>Browse streams</a>{/if}
    <button onclick={() => details.reload()}>Refresh</button>
    {#if table && !isMaterialized && live.can(Role.WRITER)}<Ask text="Clone" action={clone(name, asOf)} />{/if}
    <!-- They act on the current table, which may be another one than that of the past. -->
    {#if table && asOf === undefined}
      {#if details.value?.writable}
        <Ask text="Seal" action={seal(name)} />
        <Ask text="Compact" action={compact(name)} />
        <Ask text="Optimize" action={optimize(name)} />
      {/if}
      {#if live.can(Role.WRITER)}
        <Ask text="Expire" action={expire(name)} />
        <Ask text="Drop" action={isMaterialized ? dropView(name) : drop(name)} />
      {/if}
      {#if live.can(Role.ADMIN) && table.keyColumns.length > 0}
        <Ask text="Erase" action={erase(name, table.keyColumns)} />
        {#if isStreamTable.value && table.keyColumns.length > 1}
          <Ask text="Erase stream" action={erase(name, table.keyColumns.slice(0, -1), "stream")} />
        {/if}
      {/if}
    {/if}
  </div>
</div>

{#if catalog.value?.comment}<p class="comment">{catalog.value.comment}</p>{/if}

<Panel title={index === undefined ? "State" : `State at index ${count(index)}`}>
  {#snippet controls()}<IndexPicker floor={table?.floor ?? 1n} />{/snippet}
  <Loaded resource={details}>
    {#snippet children(value)}
      {#if table}
        <TableFacts {table} policy={value.policy} />
      {:else if kind?.case === "view"}
        {const base = $derived(kind.value.definition?.base)}
        <p class="placeholder">
          A view{#if base}&nbsp;of <a href={href("tables", { name: base, at: asOf })}>{base}</a>{/if}. Earlier rows are
          read through its current definition.
        </p>
      {/if}
    {/snippet}
  </Loaded>
</Panel>

{#if details.value}
  {#if isMaterialized && asOf === undefined}<MaterializedViews only={name} />{/if}
  {#if catalog.value?.definition}
    <Panel title="Definition"><pre class="code definition">{catalog.value.definition}</pre></Panel>
  {/if}
  <Panel title="Preview">
    {#snippet controls()}<a href={href("sql", { q: select, at: asOf })}>Open in SQL</a>{/snippet}
    <Loaded resource={preview}>
      {#snippet children(result)}{#if result}<ResultTable {result} empty="It has no rows at this index." />{/if}{/snippet}
    </Loaded>
  </Panel>
  {#if asOf === undefined}<LiveChanges {name} />{/if}
  <TableColumns details={details.value} {catalog} preview={preview.value} isPast={asOf !== undefined} />
  {#if table}<TableStructure {table} details={details.value} fileOffset={Number(fileOffset)} />{/if}
{/if}

{#if kind?.case !== "view" && !(details.loading && kind === undefined) && live.can(Role.READER)}
  <Panel title="History">
    {#snippet controls()}{#if table}<a href={href("sql", { q: changes, at: asOf })}>Changed rows</a>{/if}{/snippet}
    <LogList filter={history} size={HISTORY_PAGE} />
  </Panel>
{/if}
