<!-- Asks for a token when the node requires authentication. -->
<script lang="ts">
  import { Failure } from "../lib/api";
  import { live } from "../lib/live.svelte";
  import Problem from "./Problem.svelte";

  let token = $state("");

  function submit(event: SubmitEvent): void {
    event.preventDefault();
    // Anything else cannot be sent in a header.
    if (/^[!-~]+\.[!-~]+$/.test(token.trim())) live.signIn(token.trim());
    else live.failure = new Failure("a token has the form USER.SECRET");
  }
</script>

<main class="sign-in">
  <form class="panel" onsubmit={submit}>
    <h1 class="brand"><img src="icon.svg" alt="" width="26" height="26" /> Sign in to Alluvium</h1>
    <label>
      Token
      <input type="password" bind:value={token} autocomplete="off" required {@attach (input) => input.focus()} />
    </label>
    <p class="muted">
      The first administrator's token is in the file <code>admin-token</code> in the data directory.
      The token is kept in this tab only.
    </p>
    {#if live.failure}<Problem failure={live.failure} />{/if}
    <button class="primary">Sign in</button>
  </form>
</main>
