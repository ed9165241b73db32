<!-- A table of items, or a sentence if there are none. A column name that starts with `#` is numeric. -->
<script lang="ts" generics="T">
  import type { Snippet } from "svelte";

  interface Props {
    label: string;
    columns: string[];
    items: T[];
    /** Keeps a row, and the focus in it, with its item when the list changes. */
    key?: (item: T) => unknown;
    empty: string;
    row: Snippet<[T]>;
  }

  const { label, columns, items, key, empty, row }: Props = $props();
</script>

{#if items.length === 0}
  <p class="placeholder">{empty}</p>
{:else}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (it scrolls, also by keyboard) -->
  <div class="scroll" role="group" aria-label={label} tabindex="0">
    <table>
      <thead>
        <tr>
          {#each columns as name (name)}
            <th class={{ number: name.startsWith("#") }}>{name.replace(/^#/, "")}</th>
          {/each}
        </tr>
      </thead>
      <tbody>
        {#each items as item, at (key?.(item) ?? at)}
          <tr>{@render row(item)}</tr>
        {/each}
      </tbody>
    </table>
  </div>
{/if}
