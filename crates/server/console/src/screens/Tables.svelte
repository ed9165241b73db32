<!-- The list of tables, or the table that the link names. -->
<script lang="ts">
  import { route } from "../lib/route.svelte";
  import TableDetail from "./tables/TableDetail.svelte";
  import TableList from "./tables/TableList.svelte";

  const name = $derived(route.text("name"));
</script>

{#if name === undefined}
  <TableList />
{:else}
  {#key name}<TableDetail {name} />{/key}
{/if}
