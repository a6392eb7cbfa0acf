import ClusterMetadata
import KafkaProtocol
import Platform

/// The log levels of this node, as the resource BROKER_LOGGER (KIP-412); a restart resets them.
enum BrokerLoggers {
    private static let root = "root"

    /// The root, and the label of every logger in the server.
    static let names = [
        "audit", "broker", "cluster", "groups", "links", "log", "metadata", "mirror", "network",
        "object-store", "oidc", "raft-calls", "raft-transport", "recovery-points", "restore", root,
        "s3", "server", "tls", "undo",
    ]

    private static let log = Logger("broker")

    static func level(of name: String) -> String {
        LogLevels.threshold(of: name == root ? nil : name).kafkaName
    }

    /// Changes all of the levels or none.
    static func apply(
        _ alterations: [MetadataCommand.ConfigAlteration],
        validateOnly: Bool
    ) throws(MetadataError) {
        let thresholds = try alterations.map(threshold)
        guard !validateOnly else { return }
        for (alteration, threshold) in zip(alterations, thresholds) {
            // Logged first: the new level may suppress this line.
            log.warning(
                "a client changed a log level",
                ["name": alteration.key, "to": threshold?.kafkaName ?? "that of the root"]
            )
            if alteration.key == root, let threshold {
                LogLevels.setRoot(threshold)
            } else {
                LogLevels.set(threshold, of: alteration.key)
            }
        }
    }

    /// `nil` if the logger is to follow the root.
    private static func threshold(
        _ alteration: MetadataCommand.ConfigAlteration
    ) throws(MetadataError) -> LogLevels.Threshold? {
        let text: String?
        switch alteration.change {
        case .set(let value): text = value
        case .delete: text = nil
        case .append, .subtract:
            throw .init(.invalidRequest, "a log level is not a list; set it or delete it")
        }
        guard names.contains(alteration.key) else {
            throw .init(
                .invalidConfig,
                "there is no logger \(alteration.key.quotedInput); expected one of"
                    + " \(names.joined(separator: ", "))"
            )
        }
        guard let text else {
            guard alteration.key == root else { return nil }
            throw .init(.invalidRequest, "the root logger always has a level; set another one")
        }
        let all = LogLevels.Threshold.allCases
        guard let threshold = all.first(where: { $0.kafkaName == text }) else {
            throw .init(
                .invalidConfig,
                "the level of \(alteration.key) is \(text.quotedInput); expected one of"
                    + " \(all.map(\.kafkaName).joined(separator: ", "))"
            )
        }
        return threshold
    }
}

extension LogLevels.Threshold {
    fileprivate var kafkaName: String { self == .warning ? "WARN" : "\(self)".uppercased() }
}
