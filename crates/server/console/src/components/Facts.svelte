<!-- Labelled values in a row. -->
<script lang="ts">
  const { facts }: { facts: [label: string, value: string][] } = $props();
</script>

<dl class="facts">
  {#each facts as [label, value] (label)}
    <div><dt>{label}</dt><dd>{value}</dd></div>
  {/each}
</dl>
