import ClusterMetadata
import KafkaProtocol
import Platform
import Tables

/// A table as the admin port and the console describe it; what is unknown is null.
extension TableReport {
    typealias Members = [(name: String, value: JSONValue)]

    private var state: String {
        guard topic.writesTable else { return "disabled" }
        if writer?.failure != nil { return "stalled" }
        guard table?.progress.head != nil else { return "starting" }
        guard let overdue = writer?.overdueMilliseconds else { return "unknown" }
        return overdue > 0 ? "overdue" : "on_time"
    }

    var summary: Members {
        let progress = table?.progress ?? TableProgress(positions: [])
        let (key, totals) = (TableSettings.modeKey, progress.totals)
        let overdue = topic.writesTable ? writer?.overdueMilliseconds : nil
        var members: Members = [
            ("name", .string(TopicTable.name(ofTopic: topic.name))), ("topic", .string(topic.name)),
            ("mode", .wire(topic.configs[key.name] ?? key.defaultValue)), ("state", .string(state)),
            ("location", .optional(progress.head == nil ? nil : progress.location)),
        ]
        let numbers: [(String, Int64?)] = [
            ("version", progress.head?.number), ("committed_ms", progress.head?.time.rawValue),
            ("rows", totals.rows), ("error_rows", totals.errorRows), ("files", totals.files),
            ("bytes", totals.bytes), ("lag", lag), ("overdue_ms", overdue?.rawValue),
            ("gap_count", Int64(progress.gaps.count) &+ progress.omittedGaps),
        ]
        for (name, number) in numbers { members.append((name, .optional(number))) }
        return members + [
            ("writer", .node(writerNode)), ("stall_reason", .optional(writer?.failure)),
        ]
    }

    var details: Members {
        let partitions = zip(topic.partitions, lags).map { partition, lag -> JSONValue in
            let position = table?.progress[partition.index]
            return .object([
                "partition": .integer(partition.index), "first_offset": .offset(position?.first),
                "next_offset": .offset(position?.next), "lag": .optional(lag),
            ])
        }
        let gaps = (table?.progress.gaps ?? []).map { gap -> JSONValue in
            .object([
                "partition": .integer(gap.partition), "start_offset": .offset(gap.start),
                "end_offset": .offset(gap.end), "time_ms": .integer(gap.time.rawValue),
                "detail": .string(gap.sentence),
            ])
        }
        return [
            ("table", .object(summary)), ("partitions", .array(partitions)), ("gaps", .array(gaps)),
        ]
    }
}
