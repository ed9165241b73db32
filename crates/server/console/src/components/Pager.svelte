<!-- Moves through a list by offset. Hidden if the list has one page. -->
<script lang="ts">
  import { count } from "../lib/format";

  interface Props {
    offset: number;
    size: number;
    total: number;
    go: (offset: number) => void;
  }

  const { offset, size, total, go }: Props = $props();
</script>

{#if total > size || offset > 0}
  <div class="pager">
    <span>{count(Math.min(offset + 1, total))}–{count(Math.min(offset + size, total))} of {count(total)}</span>
    <button disabled={offset === 0} onclick={() => go(Math.max(offset - size, 0))}>Previous</button>
    <button disabled={offset + size >= total} onclick={() => go(offset + size)}>Next</button>
  </div>
{/if}
