<!-- The views, with their definitions for those who may read every table. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import LongText from "../../components/LongText.svelte";
  import Pager from "../../components/Pager.svelte";
  import Panel from "../../components/Panel.svelte";
  import { Role } from "../../generated/alluvium/v1/lake_pb";
  import { dropView, putView, selectOf } from "../../lib/access_actions";
  import { actions } from "../../lib/actions.svelte";
  import { admin } from "../../lib/api";
  import { viewQueries } from "../../lib/catalog";
  import { NONE } from "../../lib/format";
  import { live } from "../../lib/live.svelte";
  import { Resource } from "../../lib/resource.svelte";
  import { href } from "../../lib/route.svelte";

  const PAGE = 25;
  const REFRESH_MS = 5_000;

  let offset = $state(0);
  const isWriter = $derived(live.can(Role.WRITER));
  const listed = new Resource(async (signal) => {
    void actions.done;
    const { tables, total } = await admin.listTables({ viewsOnly: true, offset: BigInt(offset), limit: PAGE }, { signal });
    const page = tables.flatMap(({ kind }) => (kind.case === "view" ? [kind.value] : []));
    // Only a simple view has a structured definition.
    const others = page.filter((it) => it.definition === undefined).map((it) => it.name);
    const queries = others.length > 0 && live.can(Role.READER) ? await viewQueries(others, signal) : undefined;
    const views = page.map((it) => ({ ...it, query: it.definition ? selectOf(it.definition) : queries?.get(it.name) }));
    return { views, total };
  }, REFRESH_MS);
</script>

<Panel title="Views">
  {#snippet controls()}{#if isWriter}<Ask text="Add view" action={putView()} />{/if}{/snippet}
  <Loaded resource={listed}>
    {#snippet children({ views, total })}
      <Grid
        label="Views"
        columns={["View", "Columns", "Definition", ...(isWriter ? ["Actions"] : [])]}
        items={views}
        key={(it) => it.name}
        empty="No views."
      >
        {#snippet row(view)}
          <th scope="row"><a href={href("tables", { name: view.name })}>{view.name}</a></th>
          <td class="detail">{view.columns.join(", ")}</td>
          <td class="detail"><code><LongText text={view.query ?? NONE} /></code></td>
          {#if isWriter}
            <td class="actions">
              {#if view.query}<Ask text="Change" action={putView(view)} />{/if}
              <Ask text="Drop" action={dropView(view.name)} />
            </td>
          {/if}
        {/snippet}
      </Grid>
      <Pager {offset} size={PAGE} total={Number(total)} go={(to) => (offset = to)} />
    {/snippet}
  </Loaded>
</Panel>
