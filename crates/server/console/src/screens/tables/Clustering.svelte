<!-- The tables that are clustered or have a TTL. -->
<script lang="ts">
  import SystemList from "./SystemList.svelte";
</script>

<SystemList
  title="Clustering and TTL"
  sql="SELECT dataset, cluster_by, files, unsorted_files, overlapping_files, ttl_column, ttl_seconds FROM system.clustering"
  columns={["Table", "Clustered by", "#Files", "#Unsorted", "#Overlapping", "TTL column", "#TTL seconds"]}
  empty="No table is clustered or has a TTL."
/>
