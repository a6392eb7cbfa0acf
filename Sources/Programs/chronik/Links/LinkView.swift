import ClusterMetadata
import KafkaProtocol
import Platform

/// A link as the admin API describes it.
struct LinkView {
    struct Topic {
        let name: String
        let state: String
        let error: String?
        let lag: Int64?
        let document: AdminDocument

        var isPromoted: Bool { state == "promoted" }
        var promotion: JSONValue? { document.json["promotion"] }
        /// The part of the promotion's loss that precedes the copied records.
        var missing: Int64 { promotion?["missing"]?.integerValue ?? 0 }

        var partitionCount: Int64? { document.json["partition_count"]?.integerValue }

        /// For a promoted topic, the partitions that it had at promotion; the list of all links has
        /// none.
        var partitions: [Partition] {
            (document.json["partitions"]?.arrayValue ?? []).enumerated().map { index, json in
                Partition(
                    id: TopicPartition(topic: name, partition: Int32(clamping: index)),
                    end: json["end"]?.integerValue,
                    sourceEnd: json["source_end"]?.integerValue,
                    lag: json["lag"]?.integerValue,
                    promotionOffset: json["promotion_offset"]?.integerValue,
                    lostAtSource: (json["lost_at_source"]?.arrayValue ?? []).compactMap {
                        guard let first = $0["first_offset"]?.integerValue,
                            let last = $0["last_offset"]?.integerValue, first <= last
                        else { return nil }
                        return first...last
                    }
                )
            }
        }
    }

    /// An offset is `nil` while the partition's leader does not report it.
    struct Partition {
        let id: TopicPartition
        let end: Int64?
        let sourceEnd: Int64?
        let lag: Int64?
        let promotionOffset: Int64?
        /// The offsets that the source lost from its write cache after they were copied.
        var lostAtSource: [ClosedRange<Int64>] = []
    }

    let name: String
    let state: String
    let sourceClusterID: String
    let bootstrap: [String]
    let issues: [String]
    let topics: [Topic]
    let json: JSONValue

    init(_ document: AdminDocument) throws {
        json = document.json
        (name, state) = (try document.text("name"), try document.text("state"))
        sourceClusterID = try document.text("source_cluster_id")
        (bootstrap, issues) = (
            try document.texts("bootstrap"), try document.texts(ReleasedKey.errors)
        )
        topics = try document.list("topics").map {
            Topic(
                name: try $0.text("name"),
                state: try $0.text("state"),
                error: $0.json["error"]?.stringValue,
                lag: $0.json["lag"]?.integerValue,
                document: $0
            )
        }
    }

    var lag: Int64? { json["lag"]?.integerValue }
    /// When topics and committed offsets were last synchronized; `nil` until the first time.
    var lastSync: Int64? { json["followed_ms"]?.integerValue }
    var failed: [Topic] { topics.filter { $0.state == "failed" } }
    var hasStartTime: Bool { json["start_time_ms"]?.integerValue != nil }

    var groups: NameFilter {
        get throws {
            let filters = AdminDocument(json["filters"] ?? .null)
            return NameFilter(
                include: try filters.texts("groups"),
                exclude: try filters.texts("exclude_groups")
            )
        }
    }

    var timeLeft: Cell {
        guard let seconds = json["seconds_left"]?.integerValue else { return .none }
        let text =
            switch seconds {
            case ..<120: "\(seconds) s"
            case ..<7_200: "\(seconds / 60) min"
            default: "\(seconds / 3_600) h"
            }
        return Cell(text: text, json: .integer(seconds))
    }
}

extension AdminDocument {
    func texts(_ name: String) throws -> [String] { try list(name).compactMap(\.json.stringValue) }
}

extension Cell {
    /// Bytes per second.
    static func rate(_ bytes: Int64?) -> Cell {
        bytes.map { Cell(text: Cell.size($0).text + "/s", json: .integer($0)) } ?? .none
    }
}
