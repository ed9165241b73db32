// Changes of the membership, each with its effect on the quorum.

import type { Action } from "./actions.svelte";
import { lake } from "./api";
import { describeQuorum, type MemberView, quorumOf, votersOf } from "./cluster";

function effect(members: MemberView[], votersAfter: MemberView[] = votersOf(members)): Action["quorum"] {
  return { before: describeQuorum(quorumOf(votersOf(members))), after: describeQuorum(quorumOf(votersAfter)) };
}

function votersWithout(members: MemberView[], node: bigint): MemberView[] {
  return votersOf(members).filter((it) => it.member.node !== node);
}

export function addLearner(members: MemberView[]): Action {
  return {
    title: "Add a learner",
    explanation:
      "A learner receives the log but does not vote. Start the new node with this --peer address and --join.",
    verb: "Add",
    quorum: effect(members),
    fields: [
      { name: "address", label: "Peer address", placeholder: "10.0.0.4:7172" },
      { name: "node", label: "Node ID", kind: "index", optional: true },
    ],
    async run(values) {
      const value = { address: values("address"), node: values("node") ? BigInt(values("node")) : undefined };
      const { added } = await lake.changeMembers({ change: { case: "addLearner", value } });
      return `Added node ${added} as a learner.`;
    },
  };
}

export function promote(members: MemberView[], learner: MemberView): Action {
  const { node } = learner.member;
  return {
    title: `Promote node ${node}`,
    explanation: "The learner becomes a voter. It must have caught up with the leader.",
    verb: "Promote",
    quorum: effect(members, [...votersOf(members), learner]),
    async run() {
      await lake.changeMembers({ change: { case: "promote", value: { nodes: [node] } } });
      return `Node ${node} is a voter.`;
    },
  };
}

export function transferLeadership(members: MemberView[], node: bigint): Action {
  return {
    title: `Transfer leadership to node ${node}`,
    explanation: "Writes wait for a moment while the node takes over.",
    verb: "Transfer",
    quorum: effect(members),
    async run() {
      await lake.changeMembers({ change: { case: "transferLeader", value: node } });
      return `Node ${node} is the leader.`;
    },
  };
}

export function remove(members: MemberView[], node: bigint): Action {
  return {
    title: `Remove node ${node}`,
    explanation: "The node leaves the cluster permanently. Its ID and its data directory cannot be used again.",
    verb: "Remove",
    quorum: effect(members, votersWithout(members, node)),
    typedName: `node ${node}`,
    async run() {
      await lake.changeMembers({ change: { case: "remove", value: { nodes: [node] } } });
      return `Removed node ${node}.`;
    },
  };
}

export function reinstall(members: MemberView[], self: MemberView): Action {
  const { node } = self.member;
  const repaired = votersOf(members).map((it): MemberView => (it.isSelf ? { ...it, state: "up" } : it));
  return {
    title: `Reinstall node ${node}`,
    explanation: "The node discards its state and copies another member's. It serves nothing until that is complete.",
    verb: "Reinstall",
    quorum: effect(members, repaired),
    typedName: `node ${node}`,
    async run() {
      await lake.reinstall({});
      return `Node ${node} is being reinstalled.`;
    },
  };
}
