<!-- The data files and indexes of a table. -->
<script lang="ts">
  import Grid from "../../components/Grid.svelte";
  import Pager from "../../components/Pager.svelte";
  import Panel from "../../components/Panel.svelte";
  import type { DescribeTableResponse } from "../../generated/alluvium/v1/admin_pb";
  import type { Dataset } from "../../generated/alluvium/v1/lake_pb";
  import { bytes, count, percent } from "../../lib/format";
  import { route } from "../../lib/route.svelte";

  /** As the server pages them. */
  const FILES_PAGE = 25;

  const { table, details, fileOffset }: { table: Dataset; details: DescribeTableResponse; fileOffset: number } =
    $props();
</script>

<Panel title="Data files">
  <Grid
    label="Data files"
    columns={["#File", "#Generation", "#Rows", "#Size", "Log indexes"]}
    items={details.files}
    empty="No data files. Unsealed rows are read from the log."
  >
    {#snippet row(file)}
      <th scope="row" class="number">{file.id}</th>
      <td class="number">{file.generation}</td>
      <td class="number">{count(file.rows)}</td>
      <td class="number">{bytes(file.bytes)}</td>
      <td class="nowrap">{count(file.firstIndex)} to {count(file.lastIndex)}</td>
    {/snippet}
  </Grid>
  <Pager offset={fileOffset} size={FILES_PAGE} total={Number(table.files)} go={(files) => route.replace({ files })} />
</Panel>

<Panel title="Indexes">
  <Grid
    label="Indexes"
    columns={["Index", "Method", "Columns", "#Coverage", "#Recall", "#Segments", "#Size", "Options"]}
    items={details.indexes}
    empty="No indexes."
  >
    {#snippet row(index)}
      <th scope="row">{index.name}</th>
      <td>{index.method} {index.metric ?? ""}</td>
      <td>{index.columns.join(", ")}</td>
      <td class="number">{percent(index.coverage)}</td>
      <td class="number">{percent(index.recall)}</td>
      <td class="number">{count(index.segments)}</td>
      <td class="number">{bytes(index.bytes)}</td>
      <td class="detail">{index.options}</td>
    {/snippet}
  </Grid>
</Panel>
