<!-- Users with their grants, and views. -->
<script lang="ts">
  import { live } from "../lib/live.svelte";
  import Users from "./access/Users.svelte";
  import Views from "./access/Views.svelte";
</script>

{#if live.current?.user === undefined}
  <p class="banner warn">
    Authentication is off, so every client has full access. Users and grants take effect with
    <code>alluvium serve --auth</code>.
  </p>
{/if}
<Users />
<Views />
