import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// Sets and deletes the ACLs that keep producers off a source's topics; see ``FenceAcls``.
struct WriteFence {
    let source: BatchClient

    init(_ source: BatchClient) { self.source = source }

    /// Fails if the source has no authorizer, and warns of topics that would close to readers.
    func check(_ topics: [String]) async throws {
        guard let acls = try await existing() else {
            throw CommandError(
                "--stop-writers needs ACLs, and the source has no authorizer",
                remedy: "stop the producers yourself, and leave the option out"
            )
        }
        let ofTopics = acls.filter { $0.resourceType == .topic }
        let named = Set(ofTopics.map(\.resourceName))
        let prefixes = ofTopics.filter { $0.pattern == .prefixed }.map(\.resourceName)
        let open = topics.filter { topic in
            named.isDisjoint(with: [topic, AclBinding.wildcard])
                && !prefixes.contains(where: topic.hasPrefix)
        }
        guard !open.isEmpty else { return }
        source.context.output.warn(
            "the source has no ACL for \(abridged(open)); under allow.everyone.if.no.acl.found, the "
                + "first one also shuts out its readers, and the link unless it is a super user"
        )
    }

    /// Denies writes to the topics.
    ///
    /// A topic that already has the denial is left alone: a mark would make an operator's denial
    /// look like ours.
    func raise(on topics: [String]) async throws {
        let present = Set(try await existing() ?? [])
        let missing = topics.map(FenceAcls.init).filter { !present.contains($0.denial) }
        let wanted = missing.flatMap { [$0.mark, $0.denial] }
        let created = Set(try await AclGrant.create(wanted, with: source))
        guard created.count == wanted.count else {
            let unmarked = missing.filter {
                created.contains($0.denial) && !created.contains($0.mark)
            }
            _ = try await AclRevoke.delete(unmarked.map(\.denial), with: source)
            throw CommandError(
                "the source has refused the ACLs of --stop-writers",
                remedy:
                    "log in there as a user with Alter on the cluster, or stop the producers yourself"
            )
        }
    }

    /// Lifts the fence on every broker, and returns the topics that an operator's denial still
    /// closes.
    @discardableResult
    func lift(from topics: [String]) async throws -> [String] {
        let acls: [AclBinding]
        do {
            acls = try await existing() ?? []
        } catch {
            guard error.code?.isDenial == true else { throw error }
            source.context.output.warn(
                "this user may not read the source's ACLs, so any of --stop-writers stay"
            )
            return []
        }
        let (ours, fences) = (FenceAcls.among(acls), topics.map(FenceAcls.init))
        // A separate failure report, since the client's may hold the failure for which the fence is
        // lifted.
        let client = BatchClient(source.context, source.cluster)
        // The marks are deleted last: without its mark, a denial would look like an operator's.
        for part in [fences.map(\.denial), fences.map(\.mark)] {
            _ = try await AclRevoke.delete(part.filter(ours.contains), with: client)
            try client.failures.check()
        }
        let deleted = ours.intersection(fences.map(\.denial))
        for broker in deleted.isEmpty ? [] : source.cluster.routes.brokers.keys.sorted() {
            // The denials are deleted already; this only waits for the broker to show it.
            _ = try? await source.context.readBack {
                try await AclList.all(in: source.cluster, at: .broker(broker))
            } until: {
                deleted.isDisjoint(with: $0)
            }
        }
        let others = Set(acls).subtracting(ours)
        return zip(topics, fences).filter { others.contains($1.denial) }.map(\.0)
    }

    func warn(ofDenials topics: [String]) {
        guard !topics.isEmpty else { return }
        source.context.output.warn(
            "the source still denies Write to User:* on \(abridged(topics)), by an ACL of an operator "
                + "or of release 0.3.0; to delete it, run `chronik acl revoke --deny` there"
        )
    }

    /// Deletes the marks that release 0.3.0 copies, which would make an operator's later denial
    /// look like a fence.
    static func deleteCopiedMarks(of topics: [String], _ context: CommandContext) async {
        do {
            let here = BatchClient(context, try await context.connect())
            let acls = Set(try await WriteFence(here).existing() ?? [])
            let marks = topics.map { FenceAcls(topic: $0).mark }.filter(acls.contains)
            _ = try await AclRevoke.delete(marks, with: here)
        } catch {
            let reason = CommandError(error).message ?? ""
            context.output.warn("copies of the marks of --stop-writers may be left here: \(reason)")
        }
    }

    /// `nil` without an authorizer.
    private func existing() async throws(ClientError) -> [AclBinding]? {
        do {
            return try await AclList.all(in: source.cluster)
        } catch {
            guard error.code == .securityDisabled else { throw error }
            return nil
        }
    }
}
