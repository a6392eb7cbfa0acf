import Admin
import KafkaMessages
import NodeCore
import Security
import Undo

/// Decides from the ACLs what one caller may undo and purge.
struct UndoRights: Sendable {
    let caller: UndoCaller
    let audit: AuditLog

    /// As in Kafka, an ACL on the cluster also lets a caller create and delete whole topics.
    func may(
        _ operation: AclOperation,
        on resource: AclResource,
        for kind: ActSummary.Kind? = nil
    ) -> Bool {
        let isOfCluster =
            resource.type == .topic
            && (operation == .create || operation == .delete && kind == .deleteTopic)
        return caller.may(operation, on: resource.type, resource.name)
            || isOfCluster && caller.may(operation, on: .cluster, ResourceType.clusterName)
    }

    /// A refusal is audited; it names the resource only to a caller who may know of it.
    func require(
        _ operation: AclOperation,
        on resource: AclResource,
        for kind: ActSummary.Kind? = nil
    ) throws(ConsoleError) {
        guard !may(operation, on: resource, for: kind) else { return }
        audit.refused(
            caller.identity,
            request: caller.request,
            operation,
            on: resource.type,
            resource.name
        )
        let name = may(.describe, on: resource) ? " '\(resource.name.wireText)'" : ""
        let denial = Denial(operation: operation, type: resource.type)
        throw ConsoleError(
            403,
            "\(caller.identity.principal.description.wireText) is \(denial.message)\(name)"
        )
    }

    func require(_ plan: UndoPlan) throws(ConsoleError) {
        for (operation, resource) in plan.needs {
            try require(operation, on: resource, for: plan.act.kind)
        }
    }
}
