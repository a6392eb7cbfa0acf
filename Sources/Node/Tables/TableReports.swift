import Bytes
import ClusterMetadata
import ControlPlane
import Iceberg
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Platform

/// A topic's table as an operator sees it.
package struct TableReport: Sendable {
    package let topic: MetadataImage.Topic
    /// `nil` until the table is registered.
    package let table: TopicTable?
    /// `nil` while partition 0 has no leader.
    package let writerNode: NodeID?
    /// `nil` if the writer does not respond, or has only just begun.
    package let writer: WriterReading?
    /// The offsets that each partition has beyond the table; `nil` if its leader does not respond.
    package let lags: [Int64?]

    /// `nil` if that of any partition is unknown.
    package var lag: Int64? { lags.contains(nil) ? nil : lags.reduce(0) { $0 &+ ($1 ?? 0) } }
}

/// Describes the cluster's tables on any node, for the catalog and the console; callers check the ACLs.
package final class TableReports: NodeCallHandler {
    private static let call = NodeCall(
        .tableWriters,
        request: .constant(()),
        response: [WriterReading].layout
    )
    private static let timeout = Nanoseconds.seconds(2)

    private let node: TableNode
    private let monitor: TableMonitor

    init(_ node: TableNode, monitor: TableMonitor) { (self.node, self.monitor) = (node, monitor) }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { _, _ in self.monitor.current.map(\.writer) }]
    }

    /// One report for each of the topics that has a table or asks for one.
    package func describe(
        _ all: [MetadataImage.Topic],
        in image: MetadataImage
    ) async -> [TableReport] {
        let topics = all.filter { $0.writesTable || image.tables.live(of: $0.id) != nil }
        return await Task(executorPreference: node.cluster.loop) { [self] in
            let tables = topics.map { image.tables.live(of: $0.id) }
            let cursors = zip(topics, tables).map {
                $0.cursors(at: $1?.progress ?? .init(positions: []))
            }
            var readings = await node.logs.probe(Array(cursors.joined()))[...]
            let nodes = topics.map { node.writer(of: $0.id, in: image) }
            let writers = await writers(on: Set(nodes.compactMap { $0 }).sorted())
            return topics.indices.map { index in
                defer { readings = readings.dropFirst(cursors[index].count) }
                return TableReport(
                    topic: topics[index],
                    table: tables[index],
                    writerNode: nodes[index],
                    writer: writers[topics[index].id],
                    lags: zip(cursors[index], readings).map { cursor, reading in
                        reading.map {
                            max(
                                0,
                                $0.end - max($0.start, min(cursor.offset, $0.divergence ?? .max))
                            )
                        }
                    }
                )
            }
        }.value
    }

    /// The checked metadata file of a version of the table, and its URL.
    package func metadata(
        of table: TopicTable,
        at head: TableVersion
    ) async throws(TableFailure) -> (json: ByteSlice, url: String) {
        let result = await Task(executorPreference: node.cluster.loop) { [node] in
            try await node.stores.folder(of: table).read(head.file)
        }.result
        do {
            return (try result.get(), table.progress.location + "/" + head.file.key)
        } catch {
            throw TableFailure("\(error)")
        }
    }

    private func writers(on nodes: [NodeID]) async -> [KafkaUUID: WriterReading] {
        let cluster = node.cluster
        let lists = await cluster.loop.mapInTasks(nodes) { [monitor] id -> [WriterReading] in
            guard id != cluster.nodeID else { return monitor.current.map(\.writer) }
            guard cluster.isLive(id) else { return [] }
            return (try? await cluster.network?.send(Self.call, (), to: id, within: Self.timeout))
                ?? []
        }
        return Dictionary(lists.joined().map { ($0.topicID, $0) }) { first, _ in first }
    }
}
