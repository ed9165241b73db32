<!-- Voters and learners, quarantine and format versions, and the changes of the membership. -->
<script lang="ts">
  import Ask from "../components/Ask.svelte";
  import Facts from "../components/Facts.svelte";
  import Members from "../components/Members.svelte";
  import Panel from "../components/Panel.svelte";
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { describeQuorum, memberViews, quorumOf, votersOf } from "../lib/cluster";
  import { count, NONE } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { addLearner, promote, reinstall, remove, transferLeadership } from "../lib/member_actions";

  const members = $derived(live.current ? memberViews(live.current) : []);
  const isSingleNode = $derived(members.every((it) => it.member.address === ""));
  const mayChange = $derived(live.can(Role.ADMIN) && !isSingleNode);
  const quorum = $derived(describeQuorum(quorumOf(votersOf(members))));
</script>

{#if live.current?.status}
  {const status = $derived(live.current.status)}
  {#if status.quarantine !== undefined}
    <p class="banner bad"><b>This node is in quarantine:</b> {status.quarantine}</p>
  {/if}
  {#if isSingleNode}
    <p class="banner plain">This is a single node. Restart it with <code>--peer</code> to let others join.</p>
  {:else if live.failure === undefined}
    <p class="banner {quorum.tone}"><b>Quorum</b> {quorum.text}</p>
  {/if}

  <Panel title="Members">
    {#snippet controls()}{#if mayChange}<Ask text="Add learner" action={addLearner(members)} />{/if}{/snippet}
    <Members {members} moreColumns={mayChange ? ["#Format", "Actions"] : ["#Format"]}>
      {#snippet more(view)}
        {const node = $derived(view.member.node)}
        <td class="number">{view.report?.format ?? NONE}</td>
        {#if mayChange}
          <td class="actions">
            {#if view.state === "quarantined" && view.isSelf}
              <Ask text="Reinstall" action={reinstall(members, view)} local />
            {:else if view.state === "quarantined" && view.consoleUrl}
              <a href="{view.consoleUrl}#/cluster">Reinstall on its console</a>
            {:else if view.role === "learner" && view.state === "up"}
              <Ask text="Promote" action={promote(members, view)} />
            {:else if view.role === "voter" && view.state === "up"}
              <Ask text="Make leader" action={transferLeadership(members, node)} />
            {/if}
            <Ask text="Remove" action={remove(members, node)} />
          </td>
        {/if}
      {/snippet}
    </Members>
  </Panel>

  <Panel title="This node">
    <Facts
      facts={[
        ["Cluster ID", status.clusterId],
        ["Cluster format", count(status.health?.clusterFormat)],
        ["Term", count(status.term)],
        ["Log", `${count(status.logFirst)} to ${count(status.logLast)}`],
        ["Committed", count(status.committed)],
        ["Applied", count(status.applied)],
        ["Durable", count(status.durable)],
        ["Snapshot", count(status.snapshot)],
        ["Missing files", count(status.filesMissing)],
        ["Scrubs", count(status.scrubs)],
      ]}
    />
  </Panel>
{/if}
