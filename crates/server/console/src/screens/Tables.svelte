<!-- The schema tree, beside the list of tables or the table that the link names. -->
<script lang="ts">
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { live } from "../lib/live.svelte";
  import { MAIN, route } from "../lib/route.svelte";
  import Clustering from "./tables/Clustering.svelte";
  import Constraints from "./tables/Constraints.svelte";
  import Copies from "./tables/Copies.svelte";
  import Erasures from "./tables/Erasures.svelte";
  import MaterializedViews from "./tables/MaterializedViews.svelte";
  import SchemaTree from "./tables/SchemaTree.svelte";
  import TableDetail from "./tables/TableDetail.svelte";
  import TableList from "./tables/TableList.svelte";

  const name = $derived(route.text("name"));
</script>

<div class="with-tree">
  <SchemaTree />
  <div class="stack">
    {#if name === undefined}
      <TableList />
      {#if route.number("at") === undefined}
        {#if route.branch === MAIN}<MaterializedViews />{/if}
        {#if live.can(Role.READER)}<Constraints /><Clustering />{/if}
        {#if live.can(Role.READER) && route.branch === MAIN}<Copies />{/if}
        {#if live.can(Role.ADMIN)}<Erasures />{/if}
      {/if}
    {:else}
      {#key name}<TableDetail {name} />{/key}
    {/if}
  </div>
</div>
