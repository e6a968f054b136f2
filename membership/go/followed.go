package memberd

// Decides which services the view keeps up to date.
//
// Requests may name any number of services that don't exist. So the view drops those without
// instances or loops, and follows a dropped one again at its next use. It keeps a weak pointer to
// each, because a name must give the same *Service for as long as the program can compare the two.

import (
	"cmp"
	"maps"
	"weak"
)

const emptyServicesMax = 100

func (v *view) service(name string) *Service {
	if known, ok := v.services.Load(name); ok {
		return known.(*Service)
	}
	return v.follow(&Service{name: name, view: v, instances: newRoster(instanceEntry, v.members.closed)}, 0)
}

// follow returns the followed service of the same name, and adds to its count of loops. If there is
// none, it follows this service, which is then new or dropped, and so has no instances.
func (v *view) follow(service *Service, loops int) *Service {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	if known, ok := v.services.Load(service.name); ok {
		service = known.(*Service)
	} else {
		service = cmp.Or(v.dropped[service.name].Value(), service)
		if v.servicesAdded++; v.servicesAdded%emptyServicesMax == 0 {
			v.dropEmptyServices()
		}
		service.apply(v.instancesOf(service.name), false)
		service.isDropped.Store(false)
		v.services.Store(service.name, service)
	}
	service.loops += loops
	return service
}

func (v *view) instancesOf(service string) (revisions []revision[Instance]) {
	for _, member := range v.members.all() {
		for _, in := range member.Instances {
			if in.Service == service {
				revisions = append(revisions, revision[Instance]{in.Name, nil, in})
			}
		}
	}
	return revisions
}

func (v *view) dropEmptyServices() {
	var empty []*Service
	for _, service := range v.followedServices() {
		if service.loops == 0 && service.instances.isEmpty() {
			empty = append(empty, service)
		}
	}
	if len(empty) <= emptyServicesMax {
		return
	}
	maps.DeleteFunc(v.dropped, func(_ string, w weak.Pointer[Service]) bool { return w.Value() == nil })
	if v.dropped == nil {
		v.dropped = map[string]weak.Pointer[Service]{}
	}
	for _, service := range empty {
		v.dropped[service.name] = weak.Make(service)
		service.isDropped.Store(true)
		v.services.Delete(service.name)
	}
}

func (v *view) followedServices() (services []*Service) {
	for _, service := range v.services.Range {
		services = append(services, service.(*Service))
	}
	return services
}

// current returns the service, which the view follows again if it was dropped.
func (s *Service) current() *Service {
	if !s.isDropped.Load() {
		return s
	}
	return s.view.follow(s, 0)
}

// duringLoop keeps the service followed while the function runs.
func (s *Service) duringLoop(loop func(*roster[Instance])) {
	if s.view != nil {
		s = s.view.follow(s, 1)
		defer s.view.follow(s, -1)
	}
	loop(s.instances)
}
