<!-- Explains an action, takes its fields and its confirmation, and runs it. -->
<script lang="ts">
  import { type Action, type Values, actions } from "../lib/actions.svelte";
  import { Failure } from "../lib/api";
  import ActionPreview from "./ActionPreview.svelte";
  import Problem from "./Problem.svelte";

  const { action }: { action: Action } = $props();
  const id = $props.id();

  let dialog: HTMLDialogElement;
  let typed = $state("");
  let running = $state(false);
  let failure = $state.raw<Failure>();
  let token = $state<string>();
  let previewed = $state.raw<Values>();

  function valuesOf(element: HTMLFormElement): Values {
    const form = new FormData(element);
    return (name) => String(form.get(name) ?? "").trim();
  }

  function updatePreview(event: Event & { currentTarget: HTMLFormElement }): void {
    const [values, fields] = [valuesOf(event.currentTarget), action.fields ?? []];
    if (fields.every(({ name }) => values(name) === previewed?.(name))) return;
    previewed = fields.every(({ name, optional }) => optional || values(name) !== "") ? values : undefined;
  }

  async function submit(event: SubmitEvent & { currentTarget: HTMLFormElement }): Promise<void> {
    event.preventDefault();
    const values = valuesOf(event.currentTarget);
    [running, failure] = [true, undefined];
    try {
      const outcome = await action.run(values);
      actions.done += 1;
      if (typeof outcome === "string") {
        actions.message = outcome;
        dialog.close();
      } else {
        token = outcome.token;
      }
    } catch (thrown) {
      failure = Failure.of(thrown);
    } finally {
      running = false;
    }
  }
</script>

<!-- It stays open while the action runs, so that its outcome is not lost. -->
<dialog
  bind:this={dialog}
  aria-labelledby={id}
  oncancel={(event) => running && event.preventDefault()}
  onclose={() => (actions.open = undefined)}
  {@attach (element) => element.showModal()}
>
  <h2 {id}>{action.title}</h2>
  {#if token !== undefined}
    <form method="dialog">
      <p>Copy the token now. It is not stored, and cannot be shown again.</p>
      <label>Token <input class="code" readonly value={token} {@attach (input) => input.select()} /></label>
      <div class="controls"><button class="primary">Done</button></div>
    </form>
  {:else}
    <form onsubmit={submit} oninput={updatePreview}>
      <p>{action.explanation}</p>
      {#if action.quorum}
        <p class="banner plain"><b>Now</b> {action.quorum.before.text}</p>
        <p class="banner {action.quorum.after.tone}"><b>After</b> {action.quorum.after.text}</p>
      {/if}
      {#each action.fields ?? [] as { name, label, kind, options, value, placeholder, optional } (name)}
        {#if kind === "checkbox"}
          <label class="inline"><input type="checkbox" {name} checked={value === "on"} /> {label}</label>
        {:else}
          <label>
            {label}{optional ? " (optional)" : ""}
            {#if options}
              <select {name}>
                {#each options as option (option)}<option selected={option === value}>{option}</option>{/each}
              </select>
            {:else if kind === "lines"}
              <textarea class="code" {name} {value} {placeholder} rows="6" required spellcheck="false"></textarea>
            {:else}
              {const pattern = $derived(kind === "index" ? "[0-9]{1,18}" : undefined)}
              <input {name} value={value ?? ""} {placeholder} {pattern} required={!optional} autocomplete="off" />
            {/if}
          </label>
        {/if}
      {/each}
      {#if action.preview && previewed}<ActionPreview preview={action.preview} values={previewed} />{/if}
      {#if action.typedName !== undefined}
        <label>
          <span>Type <code>{action.typedName}</code> to confirm</span>
          <input bind:value={typed} autocomplete="off" spellcheck="false" />
        </label>
      {/if}
      {#if failure}<Problem {failure} />{/if}
      <div class="controls">
        <button type="button" disabled={running} onclick={() => dialog.close()}>Cancel</button>
        <button
          class={["primary", { danger: action.typedName !== undefined }]}
          disabled={running || typed !== (action.typedName ?? "")}
        >
          {running ? "Working…" : action.verb}
        </button>
      </div>
    </form>
  {/if}
</dialog>
