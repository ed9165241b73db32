// What follows from the status: the state of each member, whether the data is safe, and the effect
// of a membership change on the quorum.

import type { LiveStatus, MemberReport } from "../generated/alluvium/v1/admin_pb";
import type { Member } from "../generated/alluvium/v1/lake_pb";
import { counted } from "./format";

export type Tone = "good" | "warn" | "bad" | "plain";

export interface Statement {
  tone: Tone;
  text: string;
}

export interface MemberView {
  member: Member;
  report?: MemberReport;
  role: "leader" | "voter" | "learner";
  state: "up" | "quarantined" | "unreachable";
  /** The entries that it is behind the leader, if that is known. */
  lag?: bigint;
  isSelf: boolean;
  consoleUrl?: string;
}

export function memberViews(live: LiveStatus): MemberView[] {
  const members = live.status?.members ?? [];
  // Until the next election, the status still names a leader that has stopped.
  const leader = members.find(({ leads, node }) => leads && live.hasQuorum && live.reports.some((it) => it.node === node));
  return members.map((member) => {
    const report = live.reports.find((it) => it.node === member.node);
    const url = member.clientUrl ?? "";
    return {
      member,
      report,
      role: member === leader ? "leader" : member.votes ? "voter" : "learner",
      state: report === undefined ? "unreachable" : report.quarantined ? "quarantined" : "up",
      lag: leader && report && member.silentMs !== undefined ? member.behind : undefined,
      isSelf: member.node === live.status?.nodeId,
      consoleUrl: /^https?:\/\//.test(url) ? `${url}/console/` : undefined,
    };
  });
}

export interface Quorum {
  voters: number;
  /** Voters that this node reaches and that are not in quarantine. */
  up: number;
  needed: number;
  /** Further failures that the cluster survives; negative without a quorum. */
  spare: number;
}

export function quorumOf(voters: MemberView[]): Quorum {
  const up = voters.filter((it) => it.state === "up").length;
  const needed = Math.floor(voters.length / 2) + 1;
  return { voters: voters.length, up, needed, spare: up - needed };
}

export function votersOf(members: MemberView[]): MemberView[] {
  return members.filter((it) => it.member.votes);
}

export function describeQuorum({ voters, up, needed, spare }: Quorum): Statement {
  if (voters === 0) return { tone: "bad", text: "No voter is left." };
  const state = `${up} of ${counted(voters, "voter")} up, ${needed} needed`;
  if (spare < 0) return { tone: "bad", text: `${state}: no quorum, so writes stop.` };
  if (spare === 0) return { tone: "warn", text: `${state}: one more failure stops writes.` };
  return { tone: "good", text: `${state}: tolerates ${counted(spare, "failure")}.` };
}

/** Answers "is the data safe?" in one sentence. The worst finding decides. */
export function safety(live: LiveStatus): Statement {
  const alarms = live.status?.health?.alarms ?? [];
  const has = (kind: string): boolean => alarms.some((alarm) => alarm.kind === kind);
  const members = memberViews(live);
  const { voters, up, spare } = quorumOf(votersOf(members));
  const bad = (text: string): Statement => ({ tone: "bad", text });
  if (live.status?.quarantine !== undefined) {
    return bad("This node is in quarantine: its state differs from the majority's, so it serves no data.");
  }
  if (has("corruption")) return bad("Data may be at risk: corruption was found and is not repaired yet.");
  if (!live.hasQuorum || spare < 0) {
    return bad(`No quorum: this node reaches ${up} of ${voters} voters, so writes stop, and its data may be stale.`);
  }
  if (has("bucket_unreachable")) return bad("A bucket is unreachable: the data in it may be unavailable.");
  if (has("task_failed")) return bad("A task has failed, and its node must be restarted.");
  const refusing = members.filter(({ member }) =>
    alarms.some(({ kind, object }) => kind === "writes_refused" && object === `node ${member.node}`),
  );
  if (refusing.some((it) => it.role === "leader")) return bad("Acknowledged data is durable, but new writes are refused.");
  if (refusing.length > 0) {
    const nodes = refusing.map((it) => `node ${it.member.node}`).join(" and ");
    const tone = votersOf(refusing).length > spare ? "bad" : "warn";
    return { tone, text: `Acknowledged data is durable, but writes are refused on ${nodes}.` };
  }
  const tone = alarms.length === 0 ? "good" : "warn";
  if (voters === 1) return { tone, text: "Your data is durable on one node, and is not replicated." };
  if (spare <= 0) {
    const text = `Your data is safe, but with ${up} of ${voters} voters up, one more failure stops writes.`;
    return { tone: "warn", text };
  }
  const text = `Your data is safe: ${up} of ${voters} voters are up, and the cluster tolerates ${counted(spare, "failure")}.`;
  return { tone, text };
}
