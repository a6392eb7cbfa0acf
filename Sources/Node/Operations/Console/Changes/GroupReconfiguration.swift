import Admin
import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security

/// Sets keys of a group's configuration, even before the group exists.
struct GroupReconfiguration: ConsoleChange {
    private let update: ConfigurationUpdate
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let text = try parameters.text("group")
        let id = text.asWireString
        try client.require(.alterConfigs, on: .group(id), for: .incrementalAlterConfigs)
        let update = try await ConfigurationUpdate(
            of: id,
            type: .group,
            ConfigurationEdit.all(in: parameters),
            client: client
        )
        let current = try await ConfigurationPages(client: client).entries(ofGroup: id)
        let steps = update.edits.map { edit in
            let old = current.first { $0.name == edit.name }?.value?.wireText
            return ConfigUnits.change(
                of: edit.name,
                from: old?.isEmpty == true ? nil : old,
                to: edit.value
            )
        }
        var configs = client.image.configs(of: .group(id))
        for edit in update.edits {
            let key = GroupConfigurationKey.all.first { $0.definition.name == edit.name }
            // `update` has refused invalid values, so this only normalizes them.
            configs[edit.name] = edit.value.flatMap {
                try? key?.validated(
                    $0.asWireString,
                    in: client.image,
                    staticBroker: client.sources.staticConfigs
                )
            }
        }
        let (groups, isComplete) = await GroupPages(client: client).lags(of: .group(id))
        var warnings = QueueAudit(client.image).queueWarnings(
            of: id,
            configs: configs,
            topics: groups.flatMap(\.topics),
            staticBroker: client.sources.staticConfigs
        ).map(\.message)
        if !isComplete {
            warnings.append("The group's coordinator did not respond; its topics are not checked.")
        }
        self.update = update
        plan = ChangePlan(
            resource: "group:\(id)",
            summary: "Configure the group \(text): \(update.description).",
            details: steps,
            warnings: warnings,
            basis: "\(steps)"
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        try await update.apply(as: client)
    }
}
