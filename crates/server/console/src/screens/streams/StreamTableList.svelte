<!-- The stream tables, with their counts. -->
<script lang="ts">
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Panel from "../../components/Panel.svelte";
  import { count } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";
  import { href } from "../../lib/route.svelte";
  import { streamCounts } from "../../lib/streams";

  const REFRESH_MS = 5_000;

  const tables = new Resource((signal) => streamCounts(signal), REFRESH_MS);
</script>

<Panel title="Stream tables">
  <Loaded resource={tables}>
    {#snippet children(items)}
      <Grid
        label="Stream tables"
        columns={["Table", "#Streams", "#Last position", "#First version"]}
        {items}
        key={(it) => it.name}
        empty="No stream tables. CREATE TABLE … WITH (stream = 'on') creates one."
      >
        {#snippet row({ name, streams, lastPosition, firstVersion })}
          <th scope="row"><a href={href("streams", { name })}>{name}</a></th>
          <td class="number">{count(streams)}</td>
          <td class="number">{count(lastPosition)}</td>
          <td class="number">{firstVersion}</td>
        {/snippet}
      </Grid>
    {/snippet}
  </Loaded>
</Panel>
