import KafkaMessages
import KafkaProtocol

extension GroupReply {
    static func joinFailure(_ code: ErrorCode, memberID: String) -> GroupReply {
        var response = JoinGroupResponse()
        response.errorCode = code.rawValue
        response.memberId = memberID
        // Null is allowed from version 7 on; the name is empty before.
        response.protocolName = ""
        return .join(response)
    }

    static func heartbeatResult(_ code: ErrorCode) -> GroupReply {
        var response = HeartbeatResponse()
        response.errorCode = code.rawValue
        return .heartbeat(response)
    }

    static func leaveFailure(_ code: ErrorCode) -> GroupReply {
        var response = LeaveGroupResponse()
        response.errorCode = code.rawValue
        return .leave(response)
    }

    static func syncFailure(_ code: ErrorCode) -> GroupReply {
        var response = SyncGroupResponse()
        response.errorCode = code.rawValue
        return .sync(response)
    }
}

extension LeaveGroupResponse {
    /// Builds the response from the result of `leave` for each member of the request.
    init(
        _ request: LeaveGroupRequest,
        version: Int16,
        leave: (_ memberID: String, _ instance: String?) -> ErrorCode
    ) {
        self.init()
        if request.groupId.isEmpty {
            errorCode = ErrorCode.invalidGroupId.rawValue
        } else if version < 3 {
            errorCode = leave(request.memberId, nil).rawValue
        } else {
            members = request.members.map { member in
                var response = MemberResponse()
                response.memberId = member.memberId
                response.groupInstanceId = member.groupInstanceId
                response.errorCode = leave(member.memberId, member.groupInstanceId).rawValue
                return response
            }
        }
    }
}
