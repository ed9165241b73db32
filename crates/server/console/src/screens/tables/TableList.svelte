<!-- One page of the tables and views, now or as of an index. -->
<script lang="ts">
  import Grid from "../../components/Grid.svelte";
  import IndexPicker from "../../components/IndexPicker.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Pager from "../../components/Pager.svelte";
  import Panel from "../../components/Panel.svelte";
  import { actions } from "../../lib/actions.svelte";
  import { admin } from "../../lib/api";
  import { bytes, count } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";
  import { href, route } from "../../lib/route.svelte";

  const PAGE = 50;
  const REFRESH_MS = 5_000;
  const COLUMNS = ["Name", "Kind", "#Rows in files", "#Unsealed rows", "#Files", "#Size", "Bucket", "#Changed at"];

  const filter = $derived(route.text("filter") ?? "");
  const schema = $derived(route.text("schema"));
  const offset = $derived(route.number("offset") ?? 0n);
  const asOf = $derived(route.number("at"));
  const page = new Resource(
    (signal) => {
      void actions.done;
      return admin.listTables({ filter, schema, offset, asOf, limit: PAGE }, { signal });
    },
    REFRESH_MS,
  );
  const empty = $derived(
    filter === ""
      ? "There are no tables that you may read. CREATE TABLE on the SQL screen creates one."
      : `No name contains “${filter}”.`,
  );
</script>

<Panel title={schema === undefined ? "Tables and views" : `Tables and views in ${schema}`}>
  {#snippet controls()}
    <input
      type="search"
      aria-label="Filter by name"
      placeholder="Filter by name"
      value={filter}
      oninput={(event) => route.replace({ filter: event.currentTarget.value, offset: undefined })}
    />
    <IndexPicker />
  {/snippet}
  <Loaded resource={page}>
    {#snippet children({ tables, total })}
      <Grid label="Tables" columns={COLUMNS} items={tables} key={(it) => it.name} {empty}>
        {#snippet row({ name, kind })}
          <th scope="row"><a href={href("tables", { name, at: asOf })}>{name}</a></th>
          {#if kind.case === "table"}
            <td><span class="badge">{kind.value.lance ? "Lance table" : "table"}</span></td>
            <td class="number">{count(kind.value.fileRows)}</td>
            <td class="number">{count(kind.value.deltaRows)}</td>
            <td class="number">{count(kind.value.files)}</td>
            <td class="number">{bytes(kind.value.fileBytes)}</td>
            <td>{kind.value.bucket}</td>
            <td class="number">{count(kind.value.changedAt)}</td>
          {:else if kind.case === "view"}
            <td><span class="badge accent">view</span></td>
            <td colspan="5"></td>
            <td class="number">{count(kind.value.changedAt)}</td>
          {:else}
            <td><span class="badge">table</span></td>
            <td colspan="6" class="muted">Its history at this index has expired.</td>
          {/if}
        {/snippet}
      </Grid>
      <Pager offset={Number(offset)} size={PAGE} total={Number(total)} go={(to) => route.replace({ offset: to })} />
    {/snippet}
  </Loaded>
</Panel>
