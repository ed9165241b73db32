<!-- The views, with their definitions for those who may read every table. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Pager from "../../components/Pager.svelte";
  import Panel from "../../components/Panel.svelte";
  import { Role, type View } from "../../generated/alluvium/v1/lake_pb";
  import { dropView, putView, redactionOf } from "../../lib/access_actions";
  import { actions } from "../../lib/actions.svelte";
  import { admin } from "../../lib/api";
  import { NONE } from "../../lib/format";
  import { live } from "../../lib/live.svelte";
  import { Resource } from "../../lib/resource.svelte";
  import { href } from "../../lib/route.svelte";

  const PAGE = 25;
  const REFRESH_MS = 5_000;

  let offset = $state(0);
  const isWriter = $derived(live.can(Role.WRITER));
  const listed = new Resource((signal) => {
    void actions.done;
    return admin.listTables({ viewsOnly: true, offset: BigInt(offset), limit: PAGE }, { signal });
  }, REFRESH_MS);

  function columnsOf({ columns, definition }: View): string {
    const described = definition?.columns.map((it) => [it.name, redactionOf(it)].filter(Boolean).join(" "));
    return (described ?? columns).join(", ");
  }
</script>

<Panel title="Views">
  {#snippet controls()}{#if isWriter}<Ask text="Add view" action={putView()} />{/if}{/snippet}
  <Loaded resource={listed}>
    {#snippet children({ tables, total })}
      <Grid
        label="Views"
        columns={["View", "Of", "Columns", "Filter", ...(isWriter ? ["Actions"] : [])]}
        items={tables.flatMap(({ kind }) => (kind.case === "view" ? [kind.value] : []))}
        key={(it) => it.name}
        empty="No views."
      >
        {#snippet row(view)}
          <th scope="row"><a href={href("tables", { name: view.name })}>{view.name}</a></th>
          <td>{view.definition?.base ?? NONE}</td>
          <td class="detail">{columnsOf(view)}</td>
          <td class="detail"><code>{view.definition?.filter ?? NONE}</code></td>
          {#if isWriter}
            <td class="actions">
              <Ask text="Change" action={putView(view)} />
              <Ask text="Drop" action={dropView(view.name)} />
            </td>
          {/if}
        {/snippet}
      </Grid>
      <Pager {offset} size={PAGE} total={Number(total)} go={(to) => (offset = to)} />
    {/snippet}
  </Loaded>
</Panel>
