import Platform

/// Runs a development cluster, and serves the requests of other `chronik dev` commands.
struct DevSupervisor {
    enum Mode {
        case foreground
        /// In the process that ``BackgroundStart`` has started.
        case background
    }

    let directory: DevDirectory
    let mode: Mode
    let context: CommandContext

    /// Returns at a signal or a `stop`, once all nodes have ended.
    func run(_ nodes: [DevNode]) async throws(CommandError) {
        var socket: DevSocket?
        var cluster: DevCluster?
        var stopRequest: DevRequest?
        var failure: CommandError?
        do {
            socket = try listen()
            let started = try DevCluster(nodes, in: directory, context)
            cluster = started
            try await started.start()
            try announce(started)
            stopRequest = try await serve(started, at: socket)
        } catch {
            failure = error
        }
        if let errors = await cluster?.stop(), !errors.isEmpty {
            failure = failure ?? CommandError(errors.joined(separator: "; "))
        }
        // Before the response, so that the caller of `stop` can start the cluster again at once.
        socket?.close()
        do { try directory.release() } catch { failure = failure ?? CommandError(error) }
        if let stopRequest {
            if failure == nil {
                let kept = directory.isTemporary ? nil : directory.path
                DevRequest.reportStopped(keeping: kept, to: stopRequest.output)
            }
            stopRequest.finish(failure)
        }
        if let failure { throw failure }
    }

    /// Some file systems have no sockets; a cluster in the foreground can do without one.
    private func listen() throws(CommandError) -> DevSocket? {
        do {
            return try DevSocket(listeningIn: directory.path)
        } catch {
            guard mode == .foreground else {
                throw CommandError("\(error)", remedy: "use a --data-dir on a local file system")
            }
            context.output.warn("status, restart and stop will not reach this cluster: \(error)")
            return nil
        }
    }

    private func announce(_ cluster: DevCluster) throws(CommandError) {
        switch mode {
        case .foreground:
            context.output.print(cluster.summary)
            context.output.note(
                "Ready. Ctrl-C stops it" + (directory.isTemporary ? " and deletes its data." : ".")
            )
        case .background:
            try BackgroundStart.detach(printing: cluster.summary, log: directory.ownLog, context)
        }
    }

    /// Returns the request to stop, or `nil` at a signal.
    private func serve(
        _ cluster: DevCluster,
        at socket: DevSocket?
    ) async throws(CommandError) -> DevRequest? {
        while !context.interrupt.isRequested {
            var request: DevRequest?
            if let channel = socket?.takeConnection() {
                request = await DevRequest.receive(from: channel, on: context.loop)
            }
            if request?.action == .stop { return request }
            cluster.watch()
            // In the background `restart` starts the nodes again, and on a terminal Enter does.
            if cluster.isDown, mode == .foreground, !context.output.terminal.isInteractive {
                throw CommandError("no node is running any more")
            }
            if let request {
                await respond(to: request, of: cluster)
            } else if mode == .background, socket?.isRemoved == true {
                // Nothing could stop the nodes later.
                throw CommandError("the socket in \(directory.path) was removed, so the nodes stop")
            } else {
                await context.interrupt.sleep(for: .milliseconds(100), on: context.loop)
            }
        }
        return nil
    }

    private func respond(to request: DevRequest, of cluster: DevCluster) async {
        do throws(CommandError) {
            if request.action == .restart { try await cluster.restart(reportingTo: request.output) }
            request.output.print(cluster.summary)
            let down = cluster.downNodes
            guard down.isEmpty else {
                throw CommandError(
                    down.map { "node \($0) is down" }.joined(separator: "; "),
                    remedy: "run \(DevCommand.line("restart", in: directory.path))"
                )
            }
            request.finish(nil)
        } catch {
            request.finish(error)
        }
    }
}
