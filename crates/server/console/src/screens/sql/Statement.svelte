<!-- The outcome of one statement, with its rows and their download. -->
<script lang="ts">
  import Panel from "../../components/Panel.svelte";
  import Problem from "../../components/Problem.svelte";
  import ResultTable from "../../components/ResultTable.svelte";
  import type { SqlResult } from "../../generated/alluvium/v1/admin_pb";
  import { download, Failure } from "../../lib/api";
  import { count, counted, duration } from "../../lib/format";

  const { result, title }: { result: SqlResult; title: string } = $props();
  let saving = $state(false);
  let failure = $state.raw<Failure>();

  const outcome = $derived(
    result.statement === undefined
      ? `${result.truncated ? "First " : ""}${counted(result.rows.length, "row")}`
      : `${result.statement} ${count(result.count)}`,
  );

  async function save(format: "csv" | "parquet"): Promise<void> {
    [saving, failure] = [true, undefined];
    await download(result.sql, result.index, format).catch((thrown) => (failure = Failure.of(thrown)));
    saving = false;
  }
</script>

<Panel {title}>
  {#snippet controls()}
    <span class="muted">{outcome} at index {count(result.index)}, in {duration(result.elapsedMs)}</span>
    {#if result.statement === undefined}
      <button disabled={saving} onclick={() => save("csv")}>Download CSV</button>
      <button disabled={saving} onclick={() => save("parquet")}>Download Parquet</button>
    {/if}
  {/snippet}
  {#if failure}<Problem {failure} />{/if}
  {#if result.columns.length > 0}<ResultTable {result} />{/if}
</Panel>
