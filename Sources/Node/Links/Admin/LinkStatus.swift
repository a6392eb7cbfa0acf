import Admin
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Mirroring
import Platform

/// A link with its lag, as the admin API shows it.
struct LinkStatus {
    let link: ClusterLink
    let topics: [MirroredTopic]
    let reports: ClusterMirrors.Reports

    /// Returns the lag in offsets; `nil` while any partition's lag is unknown.
    func lag(of topics: [MirroredTopic]) -> Int64? {
        let lags = topics.filter(\.mirror.isReadOnly).flatMap(\.partitions).map {
            reports.partitions[$0]?.lag
        }
        return lags.contains(nil) ? nil : lags.compactMap { $0 }.saturatedSum
    }

    /// When the source last responded for all of these topics' partitions that are still mirrors.
    private func lastContact(of topics: [MirroredTopic]) -> WallTime? {
        topics.filter(\.mirror.isReadOnly).flatMap(\.partitions).map {
            reports.partitions[$0]?.lastContact
        }.oldest
    }

    func json(for audience: LinkAudience, withPartitions: Bool) -> JSONValue {
        var (shown, issues) = (topics, reports.issues.abridged(to: 100))
        if case .restricted(let mayDescribe) = audience {
            shown = topics.filter { mayDescribe($0.topic.name) }
            if !issues.isEmpty {
                issues = [
                    "the link has issues; listing them needs Describe on every topic and group"
                ]
            }
        }
        let fetched = shown.filter(\.isFetched).flatMap(\.partitions)
            .compactMap { reports.partitions[$0] }
        let (lag, rate) = (lag(of: shown), fetched.map(\.offsetsPerSecond).saturatedSum)
        let secondsLeft = lag.flatMap { $0 == 0 ? 0 : rate > 0 ? ($0 - 1) / rate + 1 : nil }
        return .object([
            "name": .string(link.name), "state": .string("\(link.state)"),
            "source_cluster_id": .string(link.sourceClusterID),
            "bootstrap": .texts(
                link.bootstrap.map { "\(SocketAddress(host: $0.host, port: $0.port))" }
            ),
            "credentials": .optional(link.credentials),
            "filters": .object([
                "topics": .texts(link.topics.include),
                "exclude_topics": .texts(link.topics.exclude),
                "groups": .texts(link.groups.include),
                "exclude_groups": .texts(link.groups.exclude),
            ]),
            "acls": .bool(link.extras.contains(.acls)),
            "quotas": .bool(link.extras.contains(.quotas)),
            "users": .bool(link.extras.contains(.users)),
            "bytes_per_second": .integer(link.bytesPerSecond ?? 0),
            "start_time_ms": .optional(link.startTime), "lag": .optional(lag),
            "copy_bytes_per_second": .integer(fetched.map(\.bytesPerSecond).saturatedSum),
            "seconds_left": .optional(secondsLeft),
            "followed_ms": .optional(reports.followedAt?.rawValue),
            "last_contact_ms": .optional(lastContact(of: shown)?.rawValue),
            "problems": .texts(issues), "hidden_topics": .integer(topics.count - shown.count),
            "topics": .array(shown.map { json(of: $0, withPartitions: withPartitions) }),
        ])
    }

    private func json(of known: MirroredTopic, withPartitions: Bool) -> JSONValue {
        var (step, error): (String?, String?)
        var result: PromotionResult?
        switch known.mirror.state {
        case .failed(let failure): error = failure.reason
        case .promoting(let promotion): step = "\(promotion.step)"
        case .promoted(let promoted): result = promoted
        case .mirroring, .paused, .rejoining: break
        }
        var members: [(name: String, value: JSONValue)] = [
            ("name", .string(known.topic.name)), ("topic_id", .string("\(known.topic.id)")),
            ("source_topic_id", .string("\(known.mirror.sourceTopicID)")),
            ("state", .string(known.stateName)), ("step", .optional(step)),
            ("error", .optional(error)),
            ("partition_count", .integer(known.topic.partitions.count)),
            ("lag", .optional(lag(of: [known]))), ("promotion", result?.json ?? .null),
            ("last_contact_ms", .optional(lastContact(of: [known])?.rawValue)),
        ]
        if withPartitions {
            let partitions =
                result.map { zip(known.partitions, $0.partitions) }?
                .map { Self.json($0.partition, promoted: $1, reports.partitions[$0]) }
                ?? known.partitions.map { Self.json($0.partition, reports.partitions[$0]) }
            members.append(("partitions", .array(partitions)))
        }
        return .object(members)
    }

    /// `source_end` is as last seen, so the lag is not derived from it.
    private static func json(_ partition: Int32, _ report: MirrorReport?) -> JSONValue {
        .object([
            "partition": .integer(partition), "end": .optional(report?.mirroredEnd.rawValue),
            "source_end": .offset(report?.sourceEnd ?? -1), "lag": .optional(report?.lag),
            "promotion_offset": .null, "gap": report?.gap.map(json) ?? .null,
            "lost_at_source": lostAtSource(by: report),
        ])
    }

    private static func json(_ offsets: Range<Offset>) -> JSONValue {
        .object([
            "first_offset": .integer(offsets.lowerBound.rawValue),
            "last_offset": .integer(offsets.upperBound.rawValue - 1),
        ])
    }

    private static func lostAtSource(by report: MirrorReport?) -> JSONValue {
        report.map { .array($0.contents.lostAtSource.map(json)) } ?? .null
    }

    private static func json(
        _ partition: Int32,
        promoted: PromotionResult.Partition,
        _ report: MirrorReport?
    ) -> JSONValue {
        .object([
            "partition": .integer(partition), "end": .integer(promoted.offset.rawValue),
            "source_end": .offset(max(promoted.sourceEnd, promoted.lastSeenEnd)),
            "lag": .integer(0),
            "promotion_offset": .integer(promoted.offset.rawValue), "gap": .null,
            "lost_at_source": lostAtSource(by: report),
        ])
    }
}

extension MirroredTopic {
    static let stateNames = ["mirroring", "paused", "failed", "rejoining", "promoting", "promoted"]

    var stateName: String {
        switch mirror.state {
        case .mirroring: link.state == .paused ? "paused" : "mirroring"
        case .paused: "paused"
        case .failed: "failed"
        case .rejoining: "rejoining"
        case .promoting: "promoting"
        case .promoted: "promoted"
        }
    }
}

extension PromotionResult {
    /// Offsets that are only on the source; `nil` unless it reported all its ends at the promotion.
    var lost: Int64? {
        guard partitions.allSatisfy({ $0.sourceEnd >= 0 }) else { return nil }
        return (partitions.map { max(0, $0.sourceEnd - $0.offset) } + [missing]).saturatedSum
    }

    fileprivate var json: JSONValue {
        .object([
            "time_ms": .integer(time.rawValue), "forced": .bool(isForced), "lost": .optional(lost),
            "lost_at_least": .integer(lostAtLeast), "aborted_count": .integer(abortedCount),
            "missing": .integer(missing),
            "aborted": .array(
                aborted.map {
                    .object([
                        "partition": .integer($0.partition), "producer_id": .integer($0.producerID),
                        "first_offset": .integer($0.firstOffset.rawValue),
                    ])
                }
            ),
        ])
    }
}

extension JSONValue {
    /// Null for an offset that is not known.
    fileprivate static func offset(_ value: Offset) -> JSONValue {
        value < 0 ? .null : .integer(value.rawValue)
    }

    static func texts(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }
}

extension [Int64] {
    /// The sum of the positive numbers, which saturates because a source may report any offset.
    var saturatedSum: Int64 { reduce(0) { $0 + Swift.min(Swift.max(0, $1), .max - $0) } }
}
