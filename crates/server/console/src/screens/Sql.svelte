<!-- Runs SQL. A link fills the editor, but never runs it. -->
<script lang="ts">
  import { Code } from "@connectrpc/connect";
  import { untrack } from "svelte";

  import IndexPicker from "../components/IndexPicker.svelte";
  import Panel from "../components/Panel.svelte";
  import Problem from "../components/Problem.svelte";
  import type { SqlResult } from "../generated/alluvium/v1/admin_pb";
  import { admin, caller, Failure, runSql } from "../lib/api";
  import { counted } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { Resource } from "../lib/resource.svelte";
  import { route } from "../lib/route.svelte";
  import { complete } from "./sql/completion";
  import type { Editor } from "./sql/editor";
  import Statement from "./sql/Statement.svelte";

  const [DRAFT_KEY, HISTORY_KEY] = ["alluvium.draft", "alluvium.history"];
  const HISTORY_MAX = 30;
  const KEPT_CHARS_MAX = 50_000;
  /** Of a longer script, only the last results are shown. */
  const RESULTS_MAX = 20;
  const DIALECT_REFRESH_MS = 60_000;

  let editor = $state.raw<Editor>();
  let running = $state.raw<AbortController>();
  let results = $state.raw<{ number: number; result: SqlResult }[]>([]);
  let failure = $state.raw<Failure>();
  let history = $state.raw<string[]>(JSON.parse(sessionStorage.getItem(HISTORY_KEY) ?? "[]"));
  const linked = $derived(route.text("q"));
  const dialect = new Resource(async (signal) => {
    void running;
    return (await runSql("SHOW dialect", { local: true }, signal)).rows[0]?.values[1]?.text;
  }, DIALECT_REFRESH_MS);

  /** Whether a text may be stored in the browser. */
  function isKept(text: string): boolean {
    return text.length <= KEPT_CHARS_MAX && !/\bpassword\b/i.test(text);
  }

  function attachEditor(host: HTMLElement): () => void {
    const text = sessionStorage.getItem(DRAFT_KEY) ?? "";
    const onChange = (draft: string): void => sessionStorage.setItem(DRAFT_KEY, isKept(draft) ? draft : "");
    import("./sql/editor").then(
      ({ createEditor }) => (editor = createEditor(host, { text, complete, onChange, onRun: () => run() })),
      (thrown) => (failure = Failure.of(thrown)),
    );
    return () => {
      editor?.destroy();
      running?.abort();
    };
  }

  $effect(() => {
    if (editor === undefined || linked === undefined) return;
    editor.replace(linked);
    untrack(() => route.replace({ q: undefined }));
  });

  async function run(explains = false): Promise<void> {
    const text = editor?.selected().trim() ?? "";
    if (running || text === "") return;
    if (isKept(text)) history = [text, ...history.filter((it) => it !== text)].slice(0, HISTORY_MAX);
    sessionStorage.setItem(HISTORY_KEY, JSON.stringify(history));
    const request = { caller, sql: text, explain: explains, asOf: route.number("at"), local: !live.writable };
    [running, results, failure] = [new AbortController(), [], undefined];
    let number = 0;
    try {
      for await (const result of admin.runSql(request, { signal: running.signal })) {
        number += 1;
        results = [...results, { number, result }].slice(-RESULTS_MAX);
      }
    } catch (thrown) {
      const { message, hint, code } = running.signal.aborted
        ? new Failure("cancelled", "a write that was running may still take effect", Code.Canceled)
        : Failure.of(thrown);
      failure = new Failure(number === 0 ? message : `after ${counted(number, "statement")}: ${message}`, hint, code);
    } finally {
      running = undefined;
    }
  }
</script>

<Panel title="Editor">
  {#snippet controls()}
    {#if dialect.value}<span class="muted">Dialect: {dialect.value}</span>{/if}
    <IndexPicker />
    <button disabled={editor === undefined || running !== undefined} onclick={() => run(true)}>Explain</button>
    {#if running}
      <button class="primary danger" onclick={() => running?.abort()}>Cancel</button>
    {:else}
      <button class="primary" title="Ctrl+Enter" disabled={editor === undefined} onclick={() => run()}>Run</button>
    {/if}
  {/snippet}
  <div class="editor" {@attach attachEditor}></div>
</Panel>

{#if failure}<Problem {failure} />{/if}
{#each results as { number, result } (result)}
  <Statement {result} title={results.length === 1 ? "Result" : `Result ${number}`} />
{/each}
{#if running}
  <p class="placeholder loading" role="status">Running…</p>
{:else if results.length === 0 && failure === undefined}
  <p class="placeholder">Ctrl+Enter runs the selection, or everything. Each statement commits by itself.</p>
{/if}

{#if history.length > 0}
  <Panel title="History">
    <ul class="history">
      {#each history as text (text)}
        <li><button onclick={() => editor?.replace(text)}><code>{text}</code></button></li>
      {/each}
    </ul>
  </Panel>
{/if}
