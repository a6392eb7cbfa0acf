# shellcheck shell=bash disable=SC2153,SC2154
# Replaces outdated pods one at a time, each only while it can be spared. It follows cluster.sh.
# It keeps no state, and its pod is ready while no rollout is under way.

complete=/tmp/complete checked_generation=''

pause() {
    local remedy="To restart a pod regardless, delete it."
    report Warning RolloutWaits "The restart of $(names "${outdated[@]}") waits: $1. $remedy"
}

# Nothing can refuse `kubectl scale`, or the same change by `kubectl apply`.
warn_of_stopped_members() {
    local remedy="Raise replicas again, and decommission them first."
    if members_from "$replicas" && ((${#members[@]})); then
        report Warning MembersStopped \
            "replicas=$replicas stops members of the cluster: $(names "${members[@]}"). $remedy"
    fi
}

# Whether the pod in `body` runs no node. A sidecar that crashes leaves the node running.
cannot_start() {
    local state
    state=$(sed -n '/^  containerStatuses:/,/^  [a-z]/ { /^    name: chronik$/,/^  [^ ]/ p }' <<<"$body")
    [[ $(field status phase) == Pending || $state == *$'\n        reason: CrashLoopBackOff'* ]]
}

# An unready pod may still vote. So it is replaced only if it cannot start, or all others are ready
# and in sync. This sets `problem` if one is left.
replace_unready_pods() {
    local id version
    problem=''
    for id in "${unready[@]}"; do
        has "$id" "${outdated[@]}" || continue
        body=${manifests[id]}
        version=$(field metadata resourceVersion) caveat=''
        if ! cannot_start; then
            problem="these pods are not ready, but may still vote: $(names "${unready[@]}")"
            if ((${#unready[@]} == 1)); then read_health "$id"; fi
            if [ -n "$problem" ]; then continue; fi
        fi
        if send DELETE "$core/pods/$STATEFUL_SET-$id" \
            '{"preconditions": {"resourceVersion": "'"$version"'"}}'; then
            report Normal Restarting "Restarting $(names "$id"), which is not ready.$caveat"
        elif [[ $code != 404 && $code != 409 ]]; then
            problem="the deletion failed: $(failure)"
        fi
    done
}

# An eviction takes from the disruption budget, so it cannot coincide with a drain.
evict_next_pod() {
    local pod=$STATEFUL_SET-${outdated[0]}
    read_health -1
    if [[ -z $problem && $body =~ \"kind\":\ *\"certificate_(expired|refused)\" ]]; then
        problem="a certificate has expired or was refused, so the pod might not come back"
    fi
    if [ -n "$problem" ]; then
        pause "$problem"
        return
    fi
    body=${manifests[outdated[0]]}
    if send POST "$core/pods/$pod/eviction" '{"apiVersion": "policy/v1", "kind": "Eviction",
        "metadata": {"name": "'"$pod"'"},
        "deleteOptions": {"preconditions": {"uid": "'"$(field metadata uid)"'"}}}'; then
        report Normal Restarting "Restarting $pod.$caveat"
    elif [ "$code" = 429 ]; then
        pause "the disruption budget allows no eviction"
    else
        pause "the eviction failed: $(failure)"
    fi
}

step() {
    local available updated
    read_stateful_set || return
    available=$(field status availableReplicas) updated=$(field status updatedReplicas)
    if [ "$(field status observedGeneration)" != "$generation" ]; then return 0; fi
    # Only the pod of the same release acts, which proves that the release's image can be run.
    if [ "$template" != "${TEMPLATE:-}" ]; then
        rm -f $complete
        report Normal RolloutWaits \
            "Waiting until the Deployment $STATEFUL_SET-rollout runs the pod of this change."
        return 0
    fi
    if [ -e $complete ] && [ "$generation $updated" = "$checked_generation $replicas" ]; then
        return 0
    fi
    read_pods "$replicas" || return
    if [ "$generation" != "$checked_generation" ]; then warn_of_stopped_members; fi
    checked_generation=$generation
    if ((${#outdated[@]} == 0)); then
        if ((${#unready[@]} == 0)) && [ ! -e $complete ]; then
            report Normal RolloutComplete "All pods are up to date and ready."
            touch $complete
        fi
        return 0
    fi
    rm -f $complete
    if ((${#unready[@]})); then
        replace_unready_pods
        if [ -n "$problem" ]; then
            pause "$problem"
        else
            report Normal RolloutWaits "Waiting until these pods are ready: $(names "${unready[@]}")."
        fi
    elif [ "$available" = "$replicas" ]; then
        evict_next_pod
    fi
    return 0
}

# Bash 5.2 loses a trap that is due at a command substitution, so the shell with the trap only waits.
while true; do
    step || report Warning RolloutFailed "Cannot read the StatefulSet or its pods: $(failure)."
    sleep 3
done &
trap 'kill $!; exit 0' TERM
wait $!
