<!-- The rows of a statement, a page at a time. -->
<script lang="ts">
  import type { SqlResult } from "../generated/alluvium/v1/admin_pb";
  import LongText from "./LongText.svelte";
  import Pager from "./Pager.svelte";

  const PAGE = 100;
  const { result, empty = "No rows." }: { result: SqlResult; empty?: string } = $props();

  let chosen = $state(0);
  // A newer result may be shorter.
  const offset = $derived(chosen < result.rows.length ? chosen : 0);
  const isPlan = $derived(/^\s*explain\b/i.test(result.sql));
</script>

{#if result.rows.length === 0}
  <p class="placeholder">{empty}</p>
{:else}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (it scrolls, also by keyboard) -->
  <div class={["scroll rows", { plan: isPlan }]} role="group" aria-label="Rows" tabindex="0">
    <table>
      <thead>
        <tr>
          {#each result.columns as column, at (at)}
            <th class={{ number: column.numeric }}>{column.name}<small title={column.type}>{column.sqlType}</small></th>
          {/each}
        </tr>
      </thead>
      <tbody>
        {#each result.rows.slice(offset, offset + PAGE) as row, at (offset + at)}
          <tr>
            {#each row.values as { text, truncated }, column (column)}
              <td class={{ number: result.columns[column]?.numeric }}>
                {#if text === undefined}
                  <i class="muted">NULL</i>
                {:else}
                  {const shown = $derived(truncated ? `${text}…` : text)}
                  <div>{#if isPlan}{shown}{:else}<LongText text={shown} />{/if}</div>
                {/if}
              </td>
            {/each}
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
  <Pager {offset} size={PAGE} total={result.rows.length} go={(next) => (chosen = next)} />
{/if}
