import Arguments

/// The commands for topics, groups, configurations, users, tokens, ACLs, quotas and transactions.
enum ResourceCommands {
    static let all: [CommandNode] = [
        group(
            "topic",
            "Creates, shows and deletes topics.",
            [
                TopicCreate.self, TopicList.self, TopicDescribe.self, TopicDelete.self,
                TopicAddPartitions.self, TopicTruncate.self,
            ]
        ),
        group(
            "group",
            "Shows consumer, share and streams groups and their lag, and moves their offsets.",
            [
                GroupList.self, GroupDescribe.self, GroupLag.self, GroupSeek.self, GroupDelete.self,
                GroupDeleteOffsets.self, GroupRequeue.self,
            ]
        ),
        group(
            "config",
            "Reads and changes configurations and log levels.",
            [ConfigGet.self, ConfigSet.self, ConfigUnset.self, ConfigSubscriptions.self]
        ),
        group(
            "user",
            "Manages users and their passwords.",
            [UserList.self, UserCreate.self, UserSetPassword.self, UserDelete.self]
        ),
        group(
            "token",
            "Manages delegation tokens.",
            [TokenCreate.self, TokenList.self, TokenRenew.self, TokenExpire.self]
        ),
        group("acl", "Manages access rules.", [AclList.self, AclGrant.self, AclRevoke.self]),
        group(
            "quota",
            "Limits the traffic of users and client ids.",
            [QuotaList.self, QuotaSet.self, QuotaUnset.self]
        ),
        group(
            "txn",
            "Shows and aborts transactions.",
            [TxnList.self, TxnDescribe.self, TxnHanging.self, TxnAbort.self]
        ),
    ]

    private static func group(
        _ name: String,
        _ summary: String,
        _ commands: [any Command.Type]
    ) -> CommandNode {
        .group(CommandSpec(name, summary), commands.map(CommandNode.command))
    }
}
