<!-- The stream tables and the consumers, or the stream table that the link names. -->
<script lang="ts">
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { live } from "../lib/live.svelte";
  import { route } from "../lib/route.svelte";
  import Consumers from "./streams/Consumers.svelte";
  import StreamTableDetail from "./streams/StreamTableDetail.svelte";
  import StreamTableList from "./streams/StreamTableList.svelte";

  const name = $derived(route.text("name"));
</script>

{#if !live.can(Role.READER)}
  <p class="placeholder">Streams and consumers are shown only with the global reader role.</p>
{:else if name === undefined}
  <StreamTableList />
  <Consumers />
{:else}
  {#key name}<StreamTableDetail {name} />{/key}
{/if}
