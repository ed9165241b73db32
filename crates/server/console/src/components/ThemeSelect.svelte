<!-- Chooses the light or the dark colors, or those of the system. -->
<script lang="ts">
  const KEY = "alluvium.theme";
  let theme = $state(localStorage.getItem(KEY) ?? "system");

  $effect(() => {
    localStorage.setItem(KEY, theme);
    document.documentElement.dataset["theme"] = theme;
  });
</script>

<label class="inline">
  Theme
  <select bind:value={theme}>
    <option value="system">System</option>
    <option value="light">Light</option>
    <option value="dark">Dark</option>
  </select>
</label>
