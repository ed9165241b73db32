<!-- An error with its hint. -->
<script lang="ts">
  import type { Failure } from "../lib/api";
  import { sentence } from "../lib/format";

  const { failure, retry }: { failure: Failure; retry?: () => void } = $props();
</script>

<div class="banner bad problem" role="alert">
  <b>{sentence(failure.message)}</b>
  {#if failure.hint}<span>Hint: {failure.hint}</span>{/if}
  {#if retry}<button type="button" onclick={retry}>Retry</button>{/if}
</div>
