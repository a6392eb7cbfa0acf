import Bytes
import ClusterMetadata
import Coordinators
import KafkaWire

/// The states of one share group that a link hands to its coordinator; the response is an error i16.
///
///     group text, a flag, a list of topic id, partition i32 and ``SavedDelivery``
package struct DeliveryImport: Sendable, Equatable {
    let group: String
    /// From a promotion, as opposed to a periodic round.
    let isFinal: Bool
    var states: [ImportedDelivery]

    /// A round that is late must not undo what the promotion has imported.
    func isAllowed(in mirror: TopicMirror?) -> Bool {
        switch mirror?.state {
        case .mirroring, .paused: true
        case .promoting: isFinal
        case .failed, .rejoining, .promoted, nil: false
        }
    }

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 256)
        writer.write(text: group)
        writer.write(flag: isFinal)
        writer.write(list: states) {
            $0.write($1.topicID)
            $0.write($1.partition)
            $1.state.write(to: &$0)
        }
        return writer.finishContiguous()
    }
}

extension DeliveryImport {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        (group, isFinal) = (try reader.readText(), try reader.readFlag())
        states = try reader.readList(elementBytes: 32) { (reader) throws(MalformedBytes) in
            ImportedDelivery(
                topicID: try reader.readUUID(),
                partition: try reader.read(),
                state: try SavedDelivery(from: &reader)
            )
        }
    }
}

/// What coordinators say of the groups that a list of texts names, and of all their share groups.
///
///     a list of id text, a flag and a list of topic texts; a list of id texts
package struct ShareGroupUses: Sendable, Equatable {
    /// Also for an id that is free.
    var shareGroups: [String: ShareGroupUse] = [:]
    /// The ids that groups of other types have.
    var otherTypes: Set<String> = []

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 256)
        writer.write(list: shareGroups.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(text: entry.key)
            writer.write(flag: entry.value.isChanging)
            writer.write(list: entry.value.subscribedTopics) { $0.write(text: $1) }
        }
        writer.write(list: otherTypes.sorted()) { $0.write(text: $1) }
        return writer.finishContiguous()
    }
}

extension ShareGroupUses {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let entries = try reader.readList(elementBytes: 7) { (reader) throws(MalformedBytes) in
            let id = try reader.readText()
            var use = ShareGroupUse()
            (use.isChanging, use.subscribedTopics) = (try reader.readFlag(), try reader.readTexts())
            return (id, use)
        }
        shareGroups = Dictionary(entries) { $1 }
        otherTypes = Set(try reader.readTexts())
    }
}
