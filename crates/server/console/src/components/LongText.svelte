<!-- A text that is collapsed to its start if it is long. -->
<script lang="ts">
  const CHARS_MAX = 120;
  const LINES_MAX = 4;

  const { text }: { text: string } = $props();
  let isOpen = $state(false);
  // The cut must not split a surrogate pair.
  const start = $derived(text.slice(0, CHARS_MAX).replace(/[\ud800-\udbff]$/, "").split("\n", LINES_MAX).join("\n"));
</script>

{#if start === text}
  {text}
{:else}
  {isOpen ? text : `${start}…`}<button class="link" aria-expanded={isOpen} onclick={() => (isOpen = !isOpen)}>
    Show {isOpen ? "less" : "all"}
  </button>
{/if}
