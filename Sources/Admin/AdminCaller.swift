import Security

/// Who sent a request, and what the ACLs let them do and see.
struct AdminCaller: Sendable {
    let identity: ClientIdentity
    /// `nil` for the token's holder, to whom no ACL applies.
    let acls: (any AdminAccess)?

    func may(_ operation: AclOperation) -> Bool {
        acls?.allows(identity, operation, on: .cluster, ResourceType.clusterName) ?? true
    }

    func mayDescribe(topic: String) -> Bool {
        acls?.allows(identity, .describe, on: .topic, topic) ?? true
    }

    /// The text of the metrics without the samples of topics that the caller may not describe.
    func visible(metrics text: String) -> String {
        guard let acls, !acls.mayDescribeEveryTopic(identity) else { return text }
        var visible = ""
        for line in text.utf8.split(separator: UInt8(ascii: "\n")) {
            if let topic = Self.topicLabel(in: line), !mayDescribe(topic: topic) { continue }
            visible += Substring(line)
            visible += "\n"
        }
        return visible
    }

    /// A quote within a label's value is escaped, and a topic's name has none.
    private static func topicLabel(in line: Substring.UTF8View) -> String? {
        var parts = line.split(separator: UInt8(ascii: "\""), omittingEmptySubsequences: false)[...]
        while let part = parts.popFirst() {
            let name = Substring(part)
            guard name.hasSuffix("{topic=") || name == ",topic=" else { continue }
            return parts.first.map { String(decoding: $0, as: UTF8.self) }
        }
        return nil
    }

    /// The problems whose details the caller may read.
    ///
    /// The errors of an object store may name any partition.
    func visible(_ problems: [ClusterHealth.Problem]) -> [ClusterHealth.Problem] {
        lazy var seesEveryTopic = acls?.mayDescribeEveryTopic(identity) ?? true
        return problems.filter { problem in
            switch problem {
            case .leaderless(let topic, _), .underReplicated(let topic, _, _),
                .offline(_, let topic, _):
                mayDescribe(topic: topic)
            case .damaged(_, let records): mayDescribe(topic: records.topic)
            case .objectStore: seesEveryTopic
            case .nodeDown, .diskFull, .other: true
            }
        }
    }
}
