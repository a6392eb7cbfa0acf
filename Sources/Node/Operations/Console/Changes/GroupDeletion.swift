import Admin
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security
import Undo

/// Deletes a group of any type that has no members.
struct GroupDeletion: ConsoleChange {
    private let id: String
    let plan: ChangePlan

    var undoSubject: ActSummary.Subject? { .group(id) }

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let text = try parameters.text("group")
        try client.require(.delete, on: .group(text.asWireString), for: .deleteGroups)
        let group = try await GroupPages(client: client).find(text)
        guard group.summary.members == 0 else { throw .groupHasMembers }
        id = group.summary.id
        let topics = Dictionary(grouping: group.partitions, by: \.id.topic)
        let details = topics.sorted { $0.key < $1.key }.map {
            "Offsets in \(counted($1.count, "partition")) of \($0)"
        }
        plan = ChangePlan(
            resource: "group:\(id)",
            summary:
                "Delete the \(group.summary.type.rawValue) group \(text) with all its offsets.",
            details: details,
            warnings: [
                LockedJobs.warning(group.partitions.total(of: \.lockedJobs)),
                "A consumer that joins later starts as in a new group, and may skip or repeat "
                    + "records. Offsets in topics that you may not describe are deleted too.",
                await client.undoSentence(for: .changeGroups([id])),
            ].compactMap(\.self),
            basis: "\(details)"
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        var request = DeleteGroupsRequest()
        request.groupsNames = [id]
        let node = try GroupPages(client: client).coordinator(of: id)
        let result = try await client.send(request, version: 2, to: node).results.only()
        try ConsoleError.check(result.errorCode)
        return "Deleted the group \(id.wireText)."
    }
}
