import KafkaProtocol
import KafkaWire
import Platform
import Synchronization

/// Tracks since when a source's ends have not moved, so that a plan and its promotion share one
/// quiet period.
final class Stillness: Sendable {
    /// The ends must not move for this long, unless the source confirms that its writers have
    /// stopped.
    static let quietTime = Nanoseconds.seconds(1)

    private let seen = Mutex<[KafkaUUID: [TopicPartition: (end: Offset, since: MonotonicTime)]]>([:]
    )

    /// Records ends that have just been read, and returns when the quiet period is over.
    ///
    /// A reading after that time must have the same ends.
    func note(
        _ ends: RecordDifferences.Ends,
        of link: KafkaUUID,
        at now: MonotonicTime
    ) -> MonotonicTime {
        seen.withLock { seen in
            var (own, latest) = (seen.removeValue(forKey: link) ?? [:], now - Self.quietTime)
            for (id, found) in ends {
                if own[id]?.end != found.end { own[id] = (found.end, now) }
                latest = max(latest, own[id]?.since ?? now)
            }
            seen[link] = own
            return latest + Self.quietTime
        }
    }

    func keep(only links: [KafkaUUID]) {
        seen.withLock { $0 = $0.filter { links.contains($0.key) } }
    }
}

extension EventLoop {
    func sleep(until time: MonotonicTime) async {
        let left = time - clock.monotonic
        if left > 0 { await sleep(for: left) }
    }
}
