import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaWire
import Platform

/// Creates and changes links, once their source has shown that they would work.
struct LinkSetup {
    let context: LinkContext
    var audience = LinkAudience.unrestricted

    func create(
        _ name: String,
        _ options: LinkRequest.Options,
        isReverse: Bool,
        isDryRun: Bool
    ) async throws -> JSONValue {
        if let refusal = LinkCommand.refusal(at: context.image.featureLevel) { throw refusal }
        let id = await context.cluster.metadata.newTopicID()
        func link(to clusterID: String) -> ClusterLink {
            var link = ClusterLink(id: id, name: name, sourceClusterID: clusterID, bootstrap: [])
            if context.image.featureLevel >= .level4 { link.extras.insert(.users) }
            return link.with(options)
        }
        try link(to: "unknown").validate()
        // A reverse link takes over filters that an earlier release has allowed.
        if !isReverse { try refuseBrokerLogs(options.topics) }
        guard context.image.links[name] == nil else {
            throw ConsoleError(409, "link '\(name)' already exists")
        }
        let (new, members) = try await withSource(of: link(to: "unknown"), anyCluster: true) {
            source in
            let (clusterID, listed) = try await source.topics()
            let new = link(to: clusterID)
            try new.validate()
            try refuseOwnCluster(clusterID)
            let plan = context.topicRules(of: new).plan(for: listed)
            if !isReverse { try refuse(plan.conflicts) }
            try await checkRetention(of: new, at: source)
            let topics = try await preview(plan.new, of: new, at: source)
            let compared =
                isDryRun
                ? try await check(new, at: source, conflicts: plan.conflicts, isReverse: isReverse)
                : []
            return (new, [("topics", JSONValue.array(topics))] + compared)
        }
        if !isDryRun { try await context.write(.link(.create(new))) }
        let head: [(name: String, value: JSONValue)] = [
            ("name", .string(name)), ("source_cluster_id", .string(new.sourceClusterID)),
            ("dry_run", .bool(isDryRun)),
        ]
        return .object(head + members)
    }

    /// A reverse link rejoins the topics that exist here, and replaces the source's link of its name.
    private func check(
        _ link: ClusterLink,
        at source: SourceCluster,
        conflicts: [String],
        isReverse: Bool
    ) async throws -> [(name: String, value: JSONValue)] {
        let scope = try await ComparisonScope(.check, of: link, at: source, in: context)
        var found = await LinkComparer(context: context, link: link).compare(in: scope)
        let expected = Set(isReverse ? conflicts.map { "topic:\($0)" } + ["link:\(link.name)"] : [])
        found.differences.removeAll { expected.contains($0.id) }
        return found.members(for: audience)
    }

    private func checkRetention(of link: ClusterLink, at source: SourceCluster) async throws {
        switch (try await TopicConfigs.areDescribed(by: source), link.retention) {
        case (false, nil): throw TopicConfigs.missingRetention
        case (true, .some):
            throw LinkError(
                "the mirrors get the retention that the source describes; leave the link's out"
            )
        default: return
        }
    }

    private func refuseBrokerLogs(_ patterns: [String]?) throws(LinkError) {
        guard let name = patterns?.first(where: SourceOwnedTopics.isLog) else { return }
        throw LinkError(
            "topic \(name) is the brokers' own log, which no link mirrors; leave it out"
        )
    }

    /// A change that needs no source, such as a lower rate, works while the source is down.
    func alter(_ old: ClusterLink, _ options: LinkRequest.Options) async throws {
        var new = old.with(options)
        try new.validate()
        try refuseBrokerLogs(options.topics?.filter { !old.topics.include.contains($0) })
        if new.retention != old.retention {
            try await withSource(of: new) { try await checkRetention(of: new, at: $0) }
        }
        if new.state == .promoted, new.topics != old.topics { new.state = .active }
        if new.bootstrap != old.bootstrap || new.credentials != old.credentials
            || new.topics != old.topics
        {
            let listed = try await withSource(of: new) { try await $0.topics().topics }
            let known = Set(context.topicRules(of: old).plan(for: listed).conflicts)
            let conflicts = context.topicRules(of: new).plan(for: listed).conflicts
            try refuse(conflicts.filter { !known.contains($0) })
        }
        try await context.write(.link(.replace(old, with: new)))
    }

    func withSource<Value>(
        of link: ClusterLink,
        anyCluster: Bool = false,
        _ body: (SourceCluster) async throws -> Value
    ) async throws -> Value {
        let client = try await context.connector
            .client(for: link, anyCluster: anyCluster, on: context.loop)
        defer { client.close() }
        return try await body(SourceCluster(client: client))
    }

    private func refuseOwnCluster(_ sourceID: String) throws(ConsoleError) {
        guard sourceID == context.cache.clusterID else { return }
        throw ConsoleError(
            409,
            "the source has this cluster's own id, \(sourceID.quotedInput): a cluster cannot link to"
                + " itself, and two clusters need different values of cluster.name"
        )
    }

    private func refuse(_ conflicts: [String]) throws(ConsoleError) {
        guard !conflicts.isEmpty else { return }
        let known = conflicts.filter(audience.mayDescribe)
        let hidden = known.count < conflicts.count ? ["some that you may not describe"] : []
        let names = (known.abridged(to: 20) + hidden).joined(separator: ", ")
        throw ConsoleError(
            409,
            "topics of the source exist here already: \(names); exclude them, or delete them here"
        )
    }

    private func preview(
        _ topics: [SourceTopic],
        of link: ClusterLink,
        at source: SourceCluster
    ) async throws -> [JSONValue] {
        var shown: [JSONValue] = []
        for batch in topics.filter({ audience.mayDescribe($0.name) }).batches(
            of: TopicConfigs.batch
        ) {
            for (topic, configs) in zip(
                batch,
                try await TopicConfigs.ofNew(batch, for: link, at: source)
            ) {
                let skipped = context.topicRules(of: link).skipped(of: try configs.get()).map(
                    \.description
                )
                shown.append(
                    .object([
                        "name": .string(topic.name), "partitions": .integer(topic.partitionCount),
                        "skipped_configs": .texts(skipped),
                    ])
                )
            }
        }
        return shown
    }
}

extension ClusterLink {
    fileprivate func with(_ options: LinkRequest.Options) -> ClusterLink {
        var link = self
        if let given = options.bootstrap {
            link.bootstrap = given.map { BrokerEndpoint(host: $0.host, port: $0.port) }
        }
        if let name = options.credentials { link.credentials = name.isEmpty ? nil : name }
        link.topics.include = options.topics ?? topics.include
        link.topics.exclude = options.excludedTopics ?? topics.exclude
        link.groups.include = options.groups ?? groups.include
        link.groups.exclude = options.excludedGroups ?? groups.exclude
        let choices = [
            (Extra.acls, options.copiesAcls), (.quotas, options.copiesQuotas),
            (.users, options.copiesUsers),
        ]
        for (extra, isOn) in choices {
            if isOn == true { link.extras.insert(extra) }
            if isOn == false { link.extras.remove(extra) }
        }
        if let rate = options.bytesPerSecond { link.bytesPerSecond = rate == 0 ? nil : Int64(rate) }
        if let time = options.startTime { link.startTime = Int64(time) }
        if let retention = options.retention { link.retention = Milliseconds(retention) }
        return link
    }
}
