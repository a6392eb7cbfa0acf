import Platform

/// The data that distinguishes one cluster from another, as a broker or an admin port reports it.
struct ClusterFingerprint {
    let name: String
    /// `nil` below feature level 3.
    private(set) var uuid: String?
    /// The nodes' addresses, which also distinguish clusters without a `uuid`, and a cluster from
    /// its copy.
    private(set) var addresses: Set<String>

    init(name: String, uuid: String?, addresses: [String]) {
        self.name = name
        self.uuid = uuid
        // A standalone node has no Raft port, and IPv6 hosts come with and without brackets.
        let bound = addresses.filter { !$0.hasSuffix(":0") }
        self.addresses = Set(bound.map { text in text.filter { !"[]".contains($0) } })
    }

    init(members document: AdminDocument) throws {
        self.init(
            name: try document.text("cluster_id"),
            uuid: document.json["cluster_uuid"]?.stringValue,
            addresses: try document.list("members").flatMap { member -> [String] in
                member.kafkaAddresses + [member.json["raft_address"]?.stringValue].compactMap { $0 }
            }
        )
    }

    /// How `other` differs; `nil` if it is the same cluster.
    func difference(of other: Self) -> String? {
        if let uuid, let otherUUID = other.uuid {
            if uuid != otherUUID { return "its id is \(otherUUID), not \(uuid)" }
        } else if name != other.name {
            return "its id is \(other.name), not \(name)"
        }
        if addresses.isEmpty || other.addresses.isEmpty { return nil }
        return addresses.isDisjoint(with: other.addresses) ? "they have no node in common" : nil
    }

    mutating func merge(_ other: Self) {
        uuid = uuid ?? other.uuid
        addresses.formUnion(other.addresses)
    }
}

extension AdminDocument {
    /// A member's Kafka addresses; release 0.1.0 lists no listeners.
    var kafkaAddresses: [String] {
        let listeners = (json["listeners"]?.arrayValue ?? []).map { $0["address"] }
        return (listeners + [json["kafka_address"]]).compactMap { $0?.stringValue }
    }
}
