import Admin
import ClusterMetadata
import KafkaClient
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security
import Undo

extension PlannedAct {
    private enum Change: String, CaseIterable {
        case deleteTopics = "delete_topics"
        case deleteRecords = "delete_records"
        case configureTopic = "configure_topic"
        case configureBrokers = "configure_brokers"
        case configureGroup = "configure_group"
        case changeGroups = "change_groups"
    }

    /// Reads a request for a forecast; the caller must be allowed to describe what it names.
    init(_ parameters: ConsoleParameters, _ rights: UndoRights) throws(ConsoleError) {
        let change: Change = try parameters.choice("change")
        let names = try parameters.list("names", of: "names", default: []) {
            $0.stringValue.flatMap { $0.utf8.count <= Int16.max ? $0.asWireString : nil }
        }
        let edits = try ConfigurationEdit.all(in: parameters).map(\.alteration)
        let isOfGroups = change == .changeGroups || change == .configureGroup
        for name in names where change != .configureBrokers && change != .configureGroup {
            try rights.require(.describe, on: isOfGroups ? .group(name) : .topic(name))
        }
        // Whether a value deletes something reveals the present one.
        if change == .configureBrokers { try rights.require(.describeConfigs, on: .cluster) }
        for name in names where change == .configureTopic || change == .configureGroup {
            try rights.require(.describeConfigs, on: isOfGroups ? .group(name) : .topic(name))
        }
        let node = names.first.flatMap { Int32($0) }.map(NodeID.init(_:))
        switch (change, names.count) {
        case (.deleteTopics, 1...): self = .deleteTopics(names)
        case (.changeGroups, 1...): self = .changeGroups(names)
        case (.deleteRecords, 1): self = .deleteRecords(topic: names[0])
        case (.configureTopic, 1): self = .configure(topic: names[0], edits)
        case (.configureGroup, 1): self = .configureGroup(names[0], edits)
        case (.configureBrokers, node == nil ? 0 : 1): self = .configureBrokers(node, edits)
        default:
            throw ConsoleError(
                400,
                "names does not fit \(change.rawValue); expected the topics or groups, one of them, or"
                    + " at most one node id"
            )
        }
    }
}

extension ConfigurationEdit {
    var alteration: MetadataCommand.ConfigAlteration {
        .init(name, value.map { .set($0) } ?? .delete)
    }
}

extension UndoForecast {
    func json(for rights: UndoRights) -> JSONValue {
        let outcome =
            switch worst {
            case nil: "no_act"
            case .kept: "kept"
            case .atRisk: "at_risk"
            case .unknown: "unknown"
            case .final: "final"
            }
        let visible = offsets.filter { rights.may(.describe, on: .topic($0.partition.topic)) }
        let partitions = visible.map { id, offsets -> JSONValue in
            .object([
                "topic": .string(id.topic), "partition": .integer(id.partition),
                "start": .integer(offsets.lowerBound.rawValue),
                "end": .integer(offsets.upperBound.rawValue),
            ])
        }
        return .object([
            "outcome": .string(outcome), "until_ms": .optional(until?.rawValue),
            "sentence": .string(sentence { rights.may(.describe, on: $0.resource) }),
            "deletes": deletes.map { .bool($0) } ?? .null,
            "loss": .string(loss.sentences.joined(separator: " ")),
            "partitions": .array(partitions),
        ])
    }
}
