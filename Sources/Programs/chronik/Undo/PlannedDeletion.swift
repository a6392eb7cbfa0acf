import KafkaClient
import Platform

/// A change for whose plan the admin port is asked whether it could be undone.
enum PlannedDeletion {
    case topics([String])
    case records(topic: String)
    case topicConfiguration(String, [ConfigChange])
    /// Of one broker, or the defaults of all.
    case brokerConfiguration(Int32?, [ConfigChange])
    case groupConfiguration(String, [ConfigChange])
    case offsets(groups: [String])

    /// Empty if it may concern every topic.
    var subjects: [UndoSubject] {
        switch self {
        case .topics(let names): names.map { .topic($0) }
        case .records(let name), .topicConfiguration(let name, _): [.topic(name)]
        case .brokerConfiguration: []
        case .groupConfiguration(let id, _): [.group(id)]
        case .offsets(let groups): groups.map { .group($0) }
        }
    }

    var isConfiguration: Bool {
        switch self {
        case .topicConfiguration, .brokerConfiguration, .groupConfiguration: true
        case .topics, .records, .offsets: false
        }
    }

    var request: JSONValue {
        func body(_ change: String, _ names: [String], _ edits: [ConfigChange] = []) -> JSONValue {
            let pairs = edits.map { edit -> JSONValue in
                .object(["name": .string(edit.key), "value": .optional(edit.value)])
            }
            return .object([
                "change": .string(change), "names": .array(names.map { .string($0) }),
                "configuration": .array(pairs),
            ])
        }
        return switch self {
        case .topics(let names): body("delete_topics", names)
        case .records(let name): body("delete_records", [name])
        case .topicConfiguration(let name, let edits): body("configure_topic", [name], edits)
        case .brokerConfiguration(let node, let edits):
            body("configure_brokers", node.map { ["\($0)"] } ?? [], edits)
        case .groupConfiguration(let id, let edits): body("configure_group", [id], edits)
        case .offsets(let groups): body("change_groups", groups)
        }
    }
}
