<!-- The frame of every screen: navigation, the state of the connection, and the dialog. -->
<script lang="ts">
  import { type Component, onMount } from "svelte";

  import ActionDialog from "./components/ActionDialog.svelte";
  import Banners from "./components/Banners.svelte";
  import BranchSelect from "./components/BranchSelect.svelte";
  import Problem from "./components/Problem.svelte";
  import SignIn from "./components/SignIn.svelte";
  import ThemeSelect from "./components/ThemeSelect.svelte";
  import { actions } from "./lib/actions.svelte";
  import { storeCredentials } from "./lib/api";
  import { live } from "./lib/live.svelte";
  import { href, route } from "./lib/route.svelte";
  import Access from "./screens/Access.svelte";
  import Activity from "./screens/Activity.svelte";
  import Backups from "./screens/Backups.svelte";
  import Cluster from "./screens/Cluster.svelte";
  import Connectors from "./screens/Connectors.svelte";
  import Log from "./screens/Log.svelte";
  import Overview from "./screens/Overview.svelte";
  import Sql from "./screens/Sql.svelte";
  import Statements from "./screens/Statements.svelte";
  import Storage from "./screens/Storage.svelte";
  import Streams from "./screens/Streams.svelte";
  import Tables from "./screens/Tables.svelte";

  const SCREENS: { path: string; title: string; View: Component }[] = [
    { path: "overview", title: "Overview", View: Overview },
    { path: "cluster", title: "Cluster", View: Cluster },
    { path: "tables", title: "Tables", View: Tables },
    { path: "streams", title: "Streams", View: Streams },
    { path: "log", title: "Log", View: Log },
    { path: "sql", title: "SQL", View: Sql },
    { path: "activity", title: "Activity", View: Activity },
    { path: "statements", title: "Statements", View: Statements },
    { path: "storage", title: "Storage", View: Storage },
    { path: "backups", title: "Backups", View: Backups },
    { path: "connectors", title: "Connectors", View: Connectors },
    { path: "access", title: "Access", View: Access },
  ];

  let main = $state<HTMLElement>();
  const screen = $derived(SCREENS.find((it) => it.path === route.screen));
  const status = $derived(live.current?.status);
  const alarms = $derived(live.current?.incidents.length ?? 0);

  onMount(() => live.start());

  $effect(() => {
    void screen;
    actions.message = "";
  });

  // After the browser's Back button, an open dialog would act on another branch.
  $effect(() => {
    void route.branch;
    actions.open = undefined;
  });

  // Browsers allow six connections to a host, so hidden tabs give theirs up.
  function onVisibilityChange(): void {
    if (document.hidden) live.stop();
    else if (!live.needsLogin) live.start();
  }

  function signOut(): void {
    storeCredentials(null);
    location.reload();
  }
</script>

<svelte:head>
  <title>{screen?.title ?? "Not found"} · Alluvium{status ? ` node ${status.nodeId}` : ""}</title>
</svelte:head>
<svelte:document onvisibilitychange={onVisibilityChange} />

{#if live.needsLogin}
  <SignIn />
{:else}
  <div class="frame">
    <header>
      <button class="skip" onclick={() => main?.focus()}>Skip to content</button>
      <p class="brand"><img src="icon.svg" alt="" width="26" height="26" /> Alluvium</p>
      <nav aria-label="Screens">
        {#each SCREENS as { path, title } (path)}
          <a href={href(path)} aria-current={path === route.screen ? "page" : undefined}>
            {title}
            {#if path === "overview" && alarms > 0}
              <span class="badge bad">{alarms}<span class="hidden"> alarms</span></span>
            {/if}
          </a>
        {/each}
      </nav>
      <div class="identity">
        {#if status}
          <p>Node {status.nodeId} · version {status.version}</p>
          {#if live.current?.user === undefined}
            <p>Authentication is off</p>
          {:else}
            <p>Signed in as <b>{live.current.user}</b></p>
            <button onclick={signOut}>Sign out</button>
          {/if}
        {/if}
        <ThemeSelect />
      </div>
    </header>
    <main bind:this={main} tabindex="-1">
      <div class="panel-head">
        <h1>{screen?.title ?? "Not found"}</h1>
        {#if live.current && route.hasBranches}<BranchSelect />{/if}
      </div>
      {#if live.current === undefined}
        {#if live.failure}
          <Problem failure={live.failure} />
        {/if}
        <p class="placeholder loading">Connecting to the node…</p>
      {:else}
        <Banners current={live.current} />
        {#if screen}
          {#key route.branch}<screen.View />{/key}
        {:else}
          <p class="placeholder">There is no such screen. <a href={href("overview")}>Go to the overview</a>.</p>
        {/if}
      {/if}
      <div class="toast" role="status">
        {#if actions.message}
          <p>{actions.message} <button onclick={() => (actions.message = "")}>Dismiss</button></p>
        {/if}
      </div>
    </main>
  </div>
  {#if actions.open}
    {#key actions.open}<ActionDialog action={actions.open} />{/key}
  {/if}
{/if}
