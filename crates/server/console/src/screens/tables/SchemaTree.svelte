<!-- The schemas, each of which expands to its first tables and views. -->
<script lang="ts">
  import { SvelteSet } from "svelte/reactivity";

  import Panel from "../../components/Panel.svelte";
  import { actions } from "../../lib/actions.svelte";
  import { admin } from "../../lib/api";
  import { count } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";
  import { href, route } from "../../lib/route.svelte";

  const TABLES_MAX = 50;
  const REFRESH_MS = 5_000;

  const expanded = new SvelteSet<string>();
  const asOf = $derived(route.number("at"));
  const tree = new Resource(async (signal) => {
    void actions.done;
    const open = [...expanded];
    const [{ schemas }, ...pages] = await Promise.all([
      admin.listTables({ asOf, limit: 1 }, { signal }),
      ...open.map((schema) => admin.listTables({ schema, asOf, limit: TABLES_MAX }, { signal })),
    ]);
    return schemas.map(({ name, tables }) => ({ schema: name, total: tables, tables: pages[open.indexOf(name)]?.tables }));
  }, REFRESH_MS);

  function toggle(schema: string): void {
    if (!expanded.delete(schema)) expanded.add(schema);
  }
</script>

<Panel title="Schemas">
  {#snippet controls()}{#if route.text("schema")}<a href={href("tables", { at: asOf })}>All</a>{/if}{/snippet}
  <ul class="tree">
    {#each tree.value ?? [] as { schema, total, tables } (schema)}
      {const list = $derived(href("tables", { schema, at: asOf }))}
      <li>
        <div>
          <button aria-label="Tables of {schema}" aria-expanded={expanded.has(schema)} onclick={() => toggle(schema)}>
            {expanded.has(schema) ? "▾" : "▸"}
          </button>
          <a href={list} aria-current={schema === route.text("schema")}>{schema}</a>
          <span class="muted">{count(total)}</span>
        </div>
        {#if tables}
          <ul>
            {#each tables as { name } (name)}
              <li>
                <a href={href("tables", { name, at: asOf })} title={name} aria-current={name === route.text("name")}>
                  {schema === "public" ? name : name.slice(schema.length + 1)}
                </a>
              </li>
            {/each}
            {#if total > tables.length}<li><a href={list}>{count(Number(total) - tables.length)} more…</a></li>{/if}
          </ul>
        {/if}
      </li>
    {:else}
      <!-- The panel beside it reports the error. -->
      <li class="muted">{tree.failure ? "Not available." : tree.value ? "No schemas." : "Loading…"}</li>
    {/each}
  </ul>
</Panel>
