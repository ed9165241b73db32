//! The delivery of packets, whose contents are opaque here.
//!
//! The packets of one lane arrive in order, or the rest of them never.

use std::time::Duration;

use alluvium_simulated_network::{Listener, Packet, Payload};

use super::{Cluster, Event};

impl Cluster {
    pub(super) fn take_packets(&mut self) {
        for packet in self.wire.take() {
            self.send(packet);
        }
    }

    pub(super) fn is_cut(&self, from: u64, to: u64) -> bool {
        self.cuts.values().any(|cut| cut.contains(&(from, to)))
    }

    fn in_thousand(&mut self, part: u64) -> bool {
        part > 0 && self.prng.below(1_000) < part
    }

    /// Returns how long a packet is on its way.
    pub(super) fn way(&mut self) -> Duration {
        let network = self.network;
        let is_late = self.in_thousand(network.late_per_mille);
        if is_late {
            self.trace.inject("packet late");
        }
        let late = if is_late { 1_000_000 } else { 0 };
        let most_us = 1 + network.jitter_us + late;
        Duration::from_micros(network.least_us + self.prng.below(most_us))
    }

    fn send(&mut self, mut packet: Packet) {
        let (from, to) = (packet.from, packet.to);
        let now = self.world.now();
        let number = packet.lane.map_or(0, |(number, _)| number);
        let is_broken = self.broken.contains(&number);
        let connects = !matches!(packet.payload, Payload::Delivery(_));
        let is_blocked = connects && self.firewall.contains(&(from, to));
        let is_lost =
            is_blocked || self.is_cut(from, to) || self.in_thousand(self.network.lost_per_mille);
        if is_broken || is_lost {
            self.trace.count(now, "packet lost", [from, to, number]);
            self.trace.inject("packet lost");
            if number > 0 {
                self.broken.insert(number);
            }
            // Whoever waits notices by itself, or is told some time later.
            return self.within(5_000_000, Event::Vanish(packet.payload));
        }
        let mut arrival = now + self.way();
        if let Some(lane) = packet.lane {
            let last = self.lanes.entry(lane).or_default();
            arrival = arrival.max(*last + Duration::from_nanos(1));
            *last = arrival;
        }
        if let Some(payload) = packet.twin.take()
            && self.in_thousand(self.network.twice_per_mille)
        {
            self.trace.count(now, "packet twice", [from, to, number]);
            self.trace.inject("packet twice");
            let what = packet.what;
            let twin = Packet { from, to, what, lane: None, payload, twin: None };
            self.within(1_500_000, Event::Arrive(twin));
        }
        let last = self.arrivals.entry((from, to)).or_default();
        if arrival < *last {
            self.trace.inject("packet overtaken");
        }
        *last = arrival.max(*last);
        self.trace.note(now, packet.what, [from, to, number]);
        self.after(arrival - now, Event::Arrive(packet));
    }

    pub(super) fn arrive(&mut self, packet: Packet) {
        let Packet { from, to, payload, lane, .. } = packet;
        let is_broken = lane.is_some_and(|(number, _)| self.broken.contains(&number));
        if is_broken || self.is_cut(from, to) {
            if let Some((number, _)) = lane {
                self.broken.insert(number);
            }
            return self.within(5_000_000, Event::Vanish(payload));
        }
        let machine = self.machines.get(&to).filter(|_| !matches!(payload, Payload::Delivery(_)));
        match (payload, machine.and_then(super::Machine::serving)) {
            (Payload::Request(ask), Some((process, node))) => {
                // Asked in its own process, so that what it starts meanwhile ends with it.
                self.world.spawn(process, async move { ask(node).await });
            }
            (Payload::OfRepair(ask), Some((process, node))) => {
                self.world.spawn(process, async move { ask(Listener::Node(node)).await });
            }
            (Payload::OfRepair(ask), None) => {
                if let Some((process, remains)) = machine.and_then(super::Machine::remains) {
                    self.world.spawn(process, async move { ask(Listener::Remains(remains)).await });
                }
            }
            // Nobody listens: the caller is told so.
            (Payload::Request(ask), None) => drop(ask),
            (Payload::Delivery(hand_over), _) => hand_over(),
        }
    }
}
