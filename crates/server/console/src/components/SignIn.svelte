<!-- Asks for a user and password, or a token, when the node requires authentication. -->
<script lang="ts">
  import { Failure } from "../lib/api";
  import { live } from "../lib/live.svelte";
  import Problem from "./Problem.svelte";

  let usesToken = $state(false);
  let user = $state("");
  let password = $state("");
  let token = $state("");

  /** Unlike a bearer token, Basic authentication can carry whatever was typed. */
  function basic(): string {
    const utf8 = new TextEncoder().encode(`${user.trim()}:${password}`);
    return `Basic ${btoa(String.fromCharCode(...utf8))}`;
  }

  function submit(event: SubmitEvent): void {
    event.preventDefault();
    if (!usesToken) live.signIn(basic());
    // Anything else cannot be sent in a header.
    else if (/^[!-~]+\.[!-~]+$/.test(token.trim())) live.signIn(`Bearer ${token.trim()}`);
    else live.failure = new Failure("a token has the form USER.SECRET, or is an OpenID Connect token");
  }

  function switchMethod(): void {
    usesToken = !usesToken;
    live.failure = undefined;
  }
</script>

<main class="sign-in">
  <form class="panel" onsubmit={submit}>
    <h1 class="brand"><img src="icon.svg" alt="" width="26" height="26" /> Sign in to Alluvium</h1>
    {#if usesToken}
      <label>
        Token
        <input type="password" bind:value={token} autocomplete="off" required {@attach (input) => input.focus()} />
      </label>
    {:else}
      <label>
        User
        <input bind:value={user} autocomplete="username" autocapitalize="none" required {@attach (input) => input.focus()} />
      </label>
      <label>Password <input type="password" bind:value={password} autocomplete="current-password" required /></label>
    {/if}
    <p class="muted">
      The first administrator's token is in the file <code class="nowrap">admin-token</code> in the data directory.
      Credentials are kept in this tab only.
    </p>
    {#if live.failure}<Problem failure={live.failure} />{/if}
    <button class="primary">Sign in</button>
    <button type="button" class="link" onclick={switchMethod}>Use a {usesToken ? "password" : "token"}</button>
  </form>
</main>
