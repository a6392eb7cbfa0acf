import KafkaMessages
import KafkaProtocol
import Security
import Testing

extension MatrixRow {
    /// Makes the scene's group a share group without members, which has started in its topic.
    @Sendable private static func startShareGroup(_ scene: MatrixScene) throws {
        var delete = DeleteGroupsRequest()
        delete.groupsNames = [scene.group]
        try #require(scene.secured.cluster.ask(delete, version: 2).errors == [])
        let reset = AlterShareGroupOffsetsRequest(scene.group, scene.topic, to: [0])
        try #require(scene.secured.cluster.ask(reset, version: 0).errors == [])
    }

    static let shareGroups: [MatrixRow] = [
        MatrixRow(
            1...1,
            needs: [.group(.read), .topic(.describe)],
            effect: .write,
            prepare: startShareGroup,
            ShareGroupHeartbeatRequest()
        ) { request, scene, _ in
            request = ShareGroupHeartbeatRequest(joining: scene.group, for: scene.topic)
        },
        // Retention waits for this group.
        MatrixRow(
            1...1,
            needs: [.group(.read), .topic(.read)],
            effect: .write,
            prepare: { scene in
                try startShareGroup(scene)
                var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
                (resource.resourceType, resource.resourceName) = (32, scene.group)
                resource.configs = [.init()]
                (resource.configs[0].name, resource.configs[0].value) = ("share.ordering", "key")
                var request = IncrementalAlterConfigsRequest()
                request.resources = [resource]
                try #require(scene.secured.cluster.ask(request, version: 1).errors == [])
            },
            ShareGroupHeartbeatRequest()
        ) { request, scene, _ in
            request = ShareGroupHeartbeatRequest(joining: scene.group, for: scene.topic)
        },
        MatrixRow(
            1...1,
            needs: [.group(.describe), .topic(.describe)],
            prepare: { scene in
                try startShareGroup(scene)
                let join = ShareGroupHeartbeatRequest(joining: scene.group, for: scene.topic)
                try #require(scene.secured.cluster.ask(join, version: 1).errors == [])
            },
            ShareGroupDescribeRequest()
        ) { request, scene, _ in request.groupIds = [scene.group] },
        MatrixRow(
            0...1,
            needs: [.group(.describe), .topic(.describe)],
            prepare: startShareGroup,
            DescribeShareGroupOffsetsRequest()
        ) { request, scene, _ in
            var topic = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic()
            (topic.topicName, topic.partitions) = (scene.topic, [0])
            request.groups = [.init()]
            (request.groups[0].groupId, request.groups[0].topics) = (scene.group, [topic])
        },
        MatrixRow(
            0...0,
            needs: [.group(.read), .topic(.read)],
            effect: .change,
            prepare: startShareGroup,
            AlterShareGroupOffsetsRequest()
        ) { request, scene, _ in
            request = AlterShareGroupOffsetsRequest(scene.group, scene.topic, to: [1])
        },
        MatrixRow(
            0...0,
            needs: [.group(.delete), .topic(.read)],
            effect: .change,
            prepare: startShareGroup,
            DeleteShareGroupOffsetsRequest()
        ) { request, scene, _ in
            request = DeleteShareGroupOffsetsRequest(scene.group, scene.topic)
        },
    ]
}
