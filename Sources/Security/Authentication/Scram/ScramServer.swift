import Security

/// The server's side of SCRAM (RFC 5802); it computes only HMACs, so it runs on a loop.
package struct ScramServer: SaslExchange {
    private struct Challenge {
        let clientFirst: ScramClientFirst
        let serverFirst: ScramServerFirst
        let lookup: CredentialLookup
        let token: DelegatedLogin?
    }

    private enum State {
        case awaitingFirst
        case awaitingFinal(Challenge)
        /// Newer metadata may overturn these two failures.
        case refusedToken(ScramClientFirst)
        case refusedPassword(Challenge)
        case ended
    }

    private let mechanism: ScramMechanism
    private let users: any CredentialSource
    private let tokens: any DelegationTokenSource
    private let nonce: [UInt8]
    private var state = State.awaitingFirst

    /// `nonce` must be fresh: see ``Scram/nonce(from:)``.
    package init(
        _ mechanism: ScramMechanism,
        users: any CredentialSource,
        tokens: any DelegationTokenSource,
        nonce: [UInt8]
    ) {
        self.tokens = tokens
        self.mechanism = mechanism
        self.users = users
        self.nonce = nonce
    }

    package mutating func respond(to message: [UInt8]) -> SaslStep {
        let current = state
        state = .ended
        switch current {
        case .awaitingFirst:
            do {
                return challenge(try ScramClientFirst(message))
            } catch {
                return .failed(.malformed(error))
            }
        case .awaitingFinal(let challenge):
            do {
                return verify(try ScramClientFinal(message), of: challenge)
            } catch {
                return .failed(.malformed(error, user: challenge.clientFirst.user))
            }
        case .refusedToken, .refusedPassword, .ended:
            return .failed(SaslFailure(reason: "a message after the end of the exchange"))
        }
    }

    /// Decides again on the `failure` that the last message got, once the node has caught up.
    fileprivate mutating func reconsider(
        _ failure: SaslFailure,
        after catchUp: any CredentialCatchUp
    ) async -> SaslStep {
        let refused = state
        state = .ended
        func retry(_ reason: String) -> SaslStep {
            .failed(.passing(user: failure.user, reason: reason))
        }
        switch refused {
        case .refusedToken(let first):
            guard await catchUp.catchUp() else { return retry(catchUp.unconfirmed(failure.reason)) }
            return challenge(first)
        case .refusedPassword(let challenge):
            // A wait before the challenge would either delay every login, or show who is unknown.
            guard await catchUp.catchUp() else { return retry(catchUp.unconfirmed(failure.reason)) }
            let current = users.credential(of: challenge.clientFirst.user, mechanism)
            if current == nil || current == challenge.lookup.credential { return .failed(failure) }
            // The proof is for the salt of the challenge, so the client must begin again.
            return retry("the user's credential changed during the login; the client may retry")
        case .awaitingFirst, .awaitingFinal, .ended: return .failed(failure)
        }
    }

    private mutating func challenge(_ first: ScramClientFirst) -> SaslStep {
        guard first.authorizationID ?? first.user == first.user else {
            return .failed(.otherAuthorizationID(user: first.user))
        }
        var token: DelegatedLogin?
        if first.usesDelegationToken {
            // Nobody can guess an id, so an unknown token needs no decoy.
            switch tokens.login(withToken: first.user, mechanism) {
            case .success(let found): token = found
            case .failure(let failure):
                state = .refusedToken(first)
                return .failed(failure)
            }
        }
        let lookup =
            token.map(CredentialLookup.init)
            ?? CredentialLookup(user: first.user, mechanism, in: users)
        let serverFirst = ScramServerFirst(
            nonce: first.nonce + nonce,
            salt: lookup.credential.salt,
            iterations: lookup.credential.iterations
        )
        state = .awaitingFinal(
            Challenge(clientFirst: first, serverFirst: serverFirst, lookup: lookup, token: token)
        )
        return .challenge(serverFirst.bytes)
    }

    private mutating func verify(_ final: ScramClientFinal, of challenge: Challenge) -> SaslStep {
        let (first, credential) = (challenge.clientFirst, challenge.lookup.credential)
        func failure(_ reason: String) -> SaslStep {
            .failed(SaslFailure(user: first.user, reason: reason))
        }
        // librdkafka before 2.6.1 puts its own nonce before the combined one once more.
        let combined = challenge.serverFirst.nonce
        guard final.nonce == combined || final.nonce == first.nonce + combined else {
            return failure("wrong nonce")
        }
        guard final.channelBinding == first.header else { return failure("wrong channel binding") }
        guard final.proof.count == mechanism.keyBytes else {
            return failure("a proof of the wrong length")
        }
        let signed = Scram.authMessage(
            clientFirstBare: first.bare,
            serverFirst: challenge.serverFirst.bytes,
            clientFinalWithoutProof: final.withoutProof
        )
        let clientKey = Scram.xor(final.proof, mechanism.hmac(signed, key: credential.storedKey))
        guard challenge.lookup.matches(storedKey: mechanism.hash(clientKey)) else {
            if challenge.token == nil { state = .refusedPassword(challenge) }
            return failure(
                challenge.lookup.isDecoy ? "no credential for this mechanism" : "wrong password"
            )
        }
        let last = ScramServerFinal(signature: mechanism.hmac(signed, key: credential.serverKey))
        return .authenticated(
            user: challenge.token?.owner ?? first.user,
            message: last.bytes,
            expiresAt: challenge.token?.expiresAt,
            token: challenge.token == nil ? nil : first.user
        )
    }
}

/// SCRAM on a node whose users and tokens may lag behind the cluster's.
package struct CatchingUpScramServer: SaslExchange {
    private var server: ScramServer
    private let catchUp: any CredentialCatchUp

    package init(_ server: ScramServer, catchUp: any CredentialCatchUp) {
        self.server = server
        self.catchUp = catchUp
    }

    package mutating func respond(to message: [UInt8]) async -> SaslStep {
        let step: SaslStep = server.respond(to: message)
        guard case .failed(let failure) = step else { return step }
        return await server.reconsider(failure, after: catchUp)
    }
}
