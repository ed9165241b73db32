<!-- The columns of a table or view, with their SQL types, generation expressions and comments. -->
<script lang="ts">
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import LongText from "../../components/LongText.svelte";
  import Pager from "../../components/Pager.svelte";
  import Panel from "../../components/Panel.svelte";
  import type { DescribeTableResponse, SqlResult } from "../../generated/alluvium/v1/admin_pb";
  import type { Description } from "../../lib/catalog";
  import type { Resource } from "../../lib/resource.svelte";

  const PAGE = 50;

  interface Props {
    details: DescribeTableResponse;
    catalog: Resource<Description | undefined>;
    preview?: SqlResult;
    /** The catalog is the current one, so the types at an earlier index are those of the preview. */
    isPast: boolean;
  }

  const { details, catalog, preview, isPast }: Props = $props();
  let offset = $state(0);
  const kind = $derived(details.summary?.kind);
  const keys = $derived(kind?.case === "table" ? kind.value.keyColumns : []);
  const columns = $derived(
    kind?.case === "view" ? kind.value.columns.map((name) => ({ name, nullable: true })) : (kind?.value?.columns ?? []),
  );
  const items = $derived(
    columns.slice(offset, offset + PAGE).map(({ name, nullable }, at) => {
      const current = catalog.value?.columns.find((it) => it.name === name);
      const stored = details.columnTypes[offset + at];
      // The preview lacks the `_position` of a stream table.
      const previewed = preview?.columns.find((it) => it.name === name);
      const type = (isPast ? undefined : current?.type) ?? previewed?.sqlType ?? stored;
      const generated = isPast ? undefined : current?.generated;
      return { name, nullable, type, stored, generated, comment: current?.comment ?? "" };
    }),
  );
</script>

<Panel title="Columns">
  <Loaded resource={catalog}>
    <Grid label="Columns" columns={["Column", "Type", "Constraints", "Comment"]} {items} empty="No columns on this page.">
      {#snippet row({ name, nullable, type, stored, generated, comment })}
        <th scope="row">{name}</th>
        <td><code title={stored}>{type}</code></td>
        <td>
          {#if keys.includes(name)}<span class="badge accent">key</span>{/if}
          {#if !nullable}<span class="badge">not null</span>{/if}
          {#if generated}<span class="badge">generated</span> <LongText text={generated} />{/if}
        </td>
        <td class="detail"><LongText text={comment} /></td>
      {/snippet}
    </Grid>
    <Pager {offset} size={PAGE} total={columns.length} go={(to) => (offset = to)} />
  </Loaded>
</Panel>
